/** Reads the properties of a value of unknown type, such as a caught error or parsed JSON. */

type Properties = Readonly<Record<PropertyKey, unknown>>;

/** Returns an object or function as it is. Any other value has no properties. */
export function propertiesOf(value: unknown): Properties {
  return (typeof value === 'object' && value !== null) || typeof value === 'function' ? (value as Properties) : {};
}

export function isWhole(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
}
