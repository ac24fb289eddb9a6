// The names of telemetry fields, which may begin with an MQTT topic.

/** Stands for each device's own id in a field's name. */
export const DEVICE_ID = "{deviceId}";

/** Replaces a device's id in a topic wherever it is not part of a longer word, as the hub does. */
export function withoutId(topic: string, id: string): string {
  const literal = id.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&");
  return topic.replace(new RegExp(`(?<![\\p{L}\\p{N}])${literal}(?![\\p{L}\\p{N}])`, "gu"), DEVICE_ID);
}

/** Splits a name for display: `tele/a/SENSOR.t` into `t` and `tele/a/SENSOR`, and `a/power` into `power` and `a`. */
export function splitName(name: string): [own: string, topic?: string] {
  const [, topic, own] = /^([^[]*\/[^/.[]*)(?:\.|(?=\[))(.+)$/s.exec(name) ?? /^([^[]+)\/(.+)$/s.exec(name) ?? [];
  return own ? [own, topic] : [name];
}

/** Returns a field's name without its topic, unless another of `names` would then look the same. */
export function shortName(name: string, names: string[]): string {
  const [own] = splitName(name);
  return names.some((other) => other !== name && splitName(other)[0] === own) ? name : own;
}
