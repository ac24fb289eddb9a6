// biome-ignore-all lint/style/useNodejsImportProtocol: Node.js 12 has no `node:` prefix
// Lets Azure's SDKs reach a hub by its IP address. They pass the host as the TLS server name, and current releases of
// Node.js refuse an address there. The certificate is still checked against the address.
//   NODE_OPTIONS="--require /path/to/ip-address.js"

const net = require('net');
/** @type {{ connect: (...parameters: unknown[]) => unknown }} */
const tls = /** @type {never} */ (require('tls'));

/** @param {unknown} parameter */
function withoutAddressAsName(parameter) {
  const options = Object(parameter);
  return net.isIP(options.servername) ? { ...options, servername: undefined } : parameter;
}

const { connect } = tls;
tls.connect = (...parameters) => connect(...parameters.map(withoutAddressAsName));
