// Turns the schemas of the hub's OpenAPI document into TypeScript types.

/**
 * The part of JSON Schema that the document uses.
 * @typedef {{ $ref?: string, oneOf?: Schema[], allOf?: Schema[], enum?: string[], type?: string | string[],
 *   items?: Schema, properties?: Record<string, Schema>, required?: string[],
 *   additionalProperties?: Schema | boolean }} Schema
 */

/** @type {(schema: Schema) => string} */
function objectType({ properties, required = [], additionalProperties }) {
  if (!properties) {
    return `{ [name: string]: ${typeof additionalProperties === "object" ? typeOf(additionalProperties) : "unknown"} }`;
  }
  const fields = Object.entries(properties).map(
    ([name, field]) => `${JSON.stringify(name)}${required.includes(name) ? "" : "?"}: ${typeOf(field)}`,
  );
  return `{ ${fields.join("; ")} }`;
}

/** @type {(schema: Schema) => string} */
function typeOf(schema) {
  if (schema.$ref) return schema.$ref.replace(/.*\//, "");
  if (schema.oneOf) return `(${schema.oneOf.map(typeOf).join(" | ")})`;
  if (schema.allOf) return `(${schema.allOf.map(typeOf).join(" & ")})`;
  if (schema.enum) return `(${schema.enum.map((value) => JSON.stringify(value)).join(" | ")})`;
  if (Array.isArray(schema.type)) return `(${schema.type.map((type) => typeOf({ ...schema, type })).join(" | ")})`;
  if (schema.type === "array") return `${typeOf(schema.items ?? {})}[]`;
  if (schema.type === "object") return objectType(schema);
  return schema.type === "integer" ? "number" : (schema.type ?? "unknown");
}

/** @type {(document: { components: { schemas: Record<string, Schema> } }) => string} */
export function declarations(document) {
  const schemas = Object.entries(document.components.schemas);
  return schemas.map(([name, schema]) => `export type ${name} = ${typeOf(schema)};\n`).join("");
}
