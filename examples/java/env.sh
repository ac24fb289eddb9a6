# Sets what examples/env.sh sets, and Java's class path and trust store. From the checkout's root:
#   . examples/java/env.sh
# shellcheck shell=sh

. examples/env.sh
export CLASSPATH="$PWD/examples/java/target/dependency/*"

# The JVM ignores SSL_CERT_FILE. This trust store replaces its CAs, so run Maven before.
trust_store=$(dirname "$SSL_CERT_FILE")/trust.p12
keytool -importcert -noprompt -file "$SSL_CERT_FILE" -keystore "$trust_store.$$" -storepass changeit &&
  mv "$trust_store.$$" "$trust_store"
export JDK_JAVA_OPTIONS="\"-Djavax.net.ssl.trustStore=$trust_store\" -Djavax.net.ssl.trustStorePassword=changeit"
