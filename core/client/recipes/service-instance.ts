/**
 * A service instance in the format of Curator's x-discovery, so that programs using either can find each other: JSON in
 * the znode `<base>/<name>/<id>`. Data from other programs is untrusted: anything invalid becomes null, and unknown
 * fields are dropped.
 *
 *     { "name", "id", "address", "port", "sslPort", "payload", "registrationTimeUTC", "serviceType", "uriSpec", "enabled" }
 */

/** `DYNAMIC` instances are ephemeral and disappear with the session. The others stay until you unregister them. */
export type ServiceType = 'DYNAMIC' | 'STATIC' | 'PERMANENT';

/** One registered instance of a service, with its address. */
export interface ServiceInstance {
  readonly name: string;
  /** Unique among the instances of the service. */
  readonly id: string;
  readonly address: string;
  /** Null if it has no plain port. */
  readonly port: number | null;
  readonly sslPort: number | null;
  /** Any JSON value. */
  readonly payload: unknown;
  /** Milliseconds since 1970. */
  readonly registrationTimeUTC: number;
  readonly serviceType: ServiceType;
  /** Curator's URI template, passed through unchanged, or null. */
  readonly uriSpec: unknown;
  /** A disabled instance stays registered, but providers skip it. */
  readonly enabled: boolean;
}

const TYPES: readonly unknown[] = ['DYNAMIC', 'STATIC', 'PERMANENT'] satisfies readonly ServiceType[];

export function formatInstance(instance: ServiceInstance): string {
  const { name, id, address, port, sslPort, payload, registrationTimeUTC, serviceType, uriSpec, enabled } = instance;
  return JSON.stringify({
    name,
    id,
    address,
    port,
    sslPort,
    payload: payload ?? null,
    registrationTimeUTC,
    serviceType,
    uriSpec,
    enabled,
  });
}

/** @returns null for a text that is not an instance */
export function parseInstance(text: string): ServiceInstance | null {
  const value = parseObject(text);
  if (value === null) return null;
  const { name, id, address, port = null, sslPort = null, serviceType = 'DYNAMIC' } = value;
  if (typeof name !== 'string' || typeof id !== 'string' || typeof address !== 'string') return null;
  if (!isPort(port) || !isPort(sslPort) || !isServiceType(serviceType)) return null;
  const { registrationTimeUTC, payload = null, uriSpec = null, enabled } = value;
  return {
    name,
    id,
    address,
    port,
    sslPort,
    payload,
    registrationTimeUTC: typeof registrationTimeUTC === 'number' ? registrationTimeUTC : 0,
    serviceType,
    uriSpec,
    // Older versions of Curator do not write it.
    enabled: enabled !== false,
  };
}

function parseObject(text: string): Record<string, unknown> | null {
  try {
    const value: unknown = JSON.parse(text);
    return isObject(value) ? value : null;
  } catch {
    return null;
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isPort(value: unknown): value is number | null {
  return value === null || (typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= 65_535);
}

function isServiceType(value: unknown): value is ServiceType {
  return TYPES.includes(value);
}
