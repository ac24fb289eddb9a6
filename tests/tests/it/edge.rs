//! IoT Edge gateways, deployments, and Plug and Play.
