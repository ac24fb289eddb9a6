use reqwest::ClientBuilder;
use roost_model::x509::tls_provider;

/// Returns a client builder that ignores proxies. Installs the TLS crypto provider if necessary.
pub(crate) fn builder() -> ClientBuilder {
    // Another library may have installed the same provider before.
    let _ = tls_provider().install_default();
    reqwest::Client::builder().no_proxy()
}
