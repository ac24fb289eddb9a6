// Programs that connect a device and send one message. They are adapted from those in examples/.
import { shellWord } from "../../core/shell";

export const CA_FILE = "hub-ca.pem";
export const CERTIFICATE_FILE = "device.pem";
export const KEY_FILE = "device-key.pem";

/** A device, and how it reaches its hub. */
export interface Target {
  host: string;
  id: string;
  mqttPort: number;
  /** Whether the CA is in `CA_FILE`. Otherwise the programs trust the system's CAs. */
  hasCa: boolean;
  /** Absent for a device with a certificate. */
  secrets?: { key: string; token: string };
  /** Present for a device that uses plain MQTT. */
  login?: { user: string; topic: string; hasPassword: boolean };
}

export interface Snippet {
  /** The name to save the code under. Without it, the code is a command. */
  file?: string;
  code: string;
  /** The commands that install the SDK and run the file. */
  run?: string;
  note?: string;
}

/** Ids, hosts and keys are ASCII, for which a JSON string is also a literal of the four languages. */
const literal = (text: string): string => JSON.stringify(text);

/** Joins the lines that are not `false`. */
const lines = (...all: (string | false)[]): string => all.filter((line) => line !== false).join("\n");

// Python and Node.js get the fields one by one, because a connection string cannot hold an id with a semicolon.
const python = ({ host, id, hasCa, secrets }: Target): Snippet => ({
  file: "device.py",
  code: lines(
    "import json",
    hasCa && "from pathlib import Path",
    "",
    `from azure.iot.device import ${secrets ? "" : "X509, "}IoTHubDeviceClient, Message`,
    "",
    `client = IoTHubDeviceClient.${secrets ? "create_from_symmetric_key" : "create_from_x509_certificate"}(`,
    `    hostname=${literal(host)},`,
    `    device_id=${literal(id)},`,
    secrets ? `    symmetric_key=${literal(secrets.key)},` : `    x509=X509("${CERTIFICATE_FILE}", "${KEY_FILE}"),`,
    hasCa && `    server_verification_cert=Path("${CA_FILE}").read_text(),`,
    ")",
    'message = Message(json.dumps({"temperature": 21.5}))',
    'message.content_type = "application/json"',
    'message.content_encoding = "utf-8"',
    "client.send_message(message)",
    'print("sent")',
    "client.shutdown()",
  ),
  run: lines("python3 -m venv venv && venv/bin/pip install azure-iot-device==2.14.0", "venv/bin/python device.py"),
});

function node({ host, id, hasCa, secrets }: Target): Snippet {
  const provider = secrets ? "SharedAccessKeyAuthenticationProvider" : "X509AuthenticationProvider";
  const read = (file: string): string => `readFileSync("${file}", "utf8")`;
  return {
    file: "device.cjs",
    code: lines(
      (hasCa || !secrets) && 'const { readFileSync } = require("node:fs");',
      `const { Client, Message, ${provider} } = require("azure-iot-device");`,
      'const { Amqp } = require("azure-iot-device-amqp");',
      "",
      /^[\d.]+$|:/.test(host) &&
        lines(
          "// The SDK passes the hub's IP address as the TLS server name, which Node.js refuses.",
          'const tls = require("node:tls");',
          "const { connect } = tls;",
          "tls.connect = (port, host, options, done) => connect(port, host, { ...options, servername: undefined }, done);",
          "",
        ),
      "async function main() {",
      `  const credentials = new ${provider}({`,
      `    host: ${literal(host)},`,
      `    deviceId: ${literal(id)},`,
      secrets
        ? `    sharedAccessKey: ${literal(secrets.key)},`
        : `    x509: { cert: ${read(CERTIFICATE_FILE)}, key: ${read(KEY_FILE)} },`,
      "  });",
      "  const client = Client.fromAuthenticationProvider(credentials, Amqp);",
      hasCa && `  await client.setOptions({ ca: ${read(CA_FILE)} });`,
      "  await client.open();",
      "  const message = new Message(JSON.stringify({ temperature: 21.5 }));",
      '  message.contentType = "application/json";',
      '  message.contentEncoding = "utf-8";',
      "  await client.sendEvent(message);",
      '  console.log("sent");',
      "  await client.close();",
      "}",
      "",
      "main();",
    ),
    run: lines("npm install azure-iot-device@1.18.4 azure-iot-device-amqp@1.14.4", "node device.cjs"),
  };
}

const csharp = ({ host, id, hasCa, secrets }: Target): Snippet => ({
  file: "device.cs",
  code: lines(
    "#:package Microsoft.Azure.Devices.Client@1.42.3",
    "#:property PublishAot=false",
    "",
    !secrets && "using System.Security.Cryptography.X509Certificates;",
    "using System.Text.Json;",
    "using Microsoft.Azure.Devices.Client;",
    "",
    secrets
      ? lines(
          `var connectionString = ${literal(`HostName=${host};DeviceId=${id};SharedAccessKey=${secrets.key}`)};`,
          "using var client = DeviceClient.CreateFromConnectionString(connectionString, TransportType.Mqtt);",
        )
      : lines(
          `using var certificate = X509Certificate2.CreateFromPemFile("${CERTIFICATE_FILE}", "${KEY_FILE}");`,
          `using var credentials = new DeviceAuthenticationWithX509Certificate(${literal(id)}, certificate);`,
          `using var client = DeviceClient.Create(${literal(host)}, credentials, TransportType.Mqtt);`,
        ),
    "using var message = new Message(JsonSerializer.SerializeToUtf8Bytes(new { temperature = 21.5 }))",
    "{",
    '    ContentType = "application/json",',
    '    ContentEncoding = "utf-8",',
    "};",
    "await client.SendEventAsync(message);",
    'Console.WriteLine("sent");',
  ),
  run: lines("dotnet build device.cs", `${hasCa ? `SSL_CERT_FILE="$PWD/${CA_FILE}" ` : ""}dotnet run device.cs`),
  note: `Needs .NET 10 on Linux.${id.includes(";") ? " This SDK may misread an id with a semicolon." : ""}`,
});

const POM = lines(
  "<project><modelVersion>4.0.0</modelVersion>",
  "  <groupId>example</groupId><artifactId>device</artifactId><version>1</version>",
  "  <dependencies><dependency><groupId>com.microsoft.azure.sdk.iot</groupId>",
  "    <artifactId>iot-device-client</artifactId><version>2.5.0</version></dependency></dependencies>",
  "</project>",
);

function java({ host, id, hasCa, secrets }: Target): Snippet {
  // This SDK percent-decodes the id of a connection string.
  const encoded = id.replace(/[%+;]/g, (character) => encodeURIComponent(character));
  const credential = secrets ? `SharedAccessKey=${secrets.key}` : "x509=true";
  const store = (kind: string, file: string): string =>
    ` -Djavax.net.ssl.${kind}Store=${file} -Djavax.net.ssl.${kind}StorePassword=changeit`;
  const stores = (hasCa ? store("trust", "trust.p12") : "") + (secrets ? "" : store("key", "device.p12"));
  return {
    file: "Device.java",
    code: lines(
      "import com.microsoft.azure.sdk.iot.device.*;",
      !secrets && "import javax.net.ssl.SSLContext;",
      "",
      "public class Device {",
      "    public static void main(String[] args) throws Exception {",
      `        var connectionString = ${literal(`HostName=${host};DeviceId=${encoded};${credential}`)};`,
      !secrets && "        var options = ClientOptions.builder().sslContext(SSLContext.getDefault()).build();",
      `        var client = new DeviceClient(connectionString, IotHubClientProtocol.MQTT${secrets ? "" : ", options"});`,
      "        client.open(true);",
      `        var message = new Message(${literal('{"temperature": 21.5}')});`,
      '        message.setContentType("application/json");',
      '        message.setContentEncoding("utf-8");',
      "        client.sendEvent(message);",
      '        System.out.println("sent");',
      "        client.close();",
      "    }",
      "}",
    ),
    run: lines(
      `cat > device-pom.xml <<'END'\n${POM}\nEND`,
      "mvn -q -f device-pom.xml dependency:copy-dependencies",
      hasCa && `keytool -importcert -noprompt -file ${CA_FILE} -keystore trust.p12 -storepass changeit`,
      !secrets &&
        `openssl pkcs12 -export -in ${CERTIFICATE_FILE} -inkey ${KEY_FILE} -out device.p12 -passout pass:changeit`,
      `java -cp 'target/dependency/*'${stores} Device.java`,
    ),
    note: "Needs a JDK 17 or newer, and Maven.",
  };
}

function mosquitto({ host, id, mqttPort, hasCa, secrets, login }: Target): Snippet {
  const user = login?.user ?? `${host}/${id}/?api-version=2021-04-12`;
  const password = login?.hasPassword ? "PASSWORD" : secrets?.token;
  const topic = login?.topic ?? `devices/${id}/messages/events/$.ct=application%2Fjson&$.ce=utf-8`;
  const code = [
    `mosquitto_pub -h ${shellWord(host)} -p ${mqttPort} ${hasCa ? `--cafile ${CA_FILE}` : "--capath /etc/ssl/certs"}`,
    `-i ${shellWord(id)} -u ${shellWord(user)}`,
    password ? `-P ${shellWord(password)}` : `--cert ${CERTIFICATE_FILE} --key ${KEY_FILE}`,
    `-t ${shellWord(topic)}`,
    `-q 1 -m '{"temperature": 21.5}'`,
  ].join(" \\\n  ");
  return { code, note: login?.hasPassword ? "Replace PASSWORD with the device's MQTT password." : undefined };
}

export const LANGUAGES = {
  python: ["Python", python],
  node: ["Node.js", node],
  csharp: ["C#", csharp],
  java: ["Java", java],
  mosquitto: ["mosquitto_pub", mosquitto],
} satisfies Record<string, [title: string, snippet: (target: Target) => Snippet]>;

export type Language = keyof typeof LANGUAGES;
