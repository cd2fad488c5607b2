/** The errors of the schema registry. Source: the API reference of Confluent's Schema Registry, whose clients test these codes. */

export const REGISTRY_CODES = {
  badRequest: 400,
  unauthorized: 401,
  forbidden: 403,
  notFound: 404,
  methodNotAllowed: 405,
  incompatible: 409,
  tooLarge: 413,
  subjectNotFound: 40401,
  versionNotFound: 40402,
  schemaNotFound: 40403,
  subjectSoftDeleted: 40404,
  subjectNotSoftDeleted: 40405,
  versionSoftDeleted: 40406,
  versionNotSoftDeleted: 40407,
  noSubjectLevel: 40408,
  noSubjectMode: 40409,
  invalidSchema: 42201,
  invalidVersion: 42202,
  invalidLevel: 42203,
  invalidMode: 42204,
  notPermitted: 42205,
  referenceExists: 42206,
  invalidSubject: 42208,
  schemaTooLarge: 42209,
  invalidRuleSet: 42210,
  storeFailed: 50001,
} as const;

export class RegistryError extends Error {
  /** The `error_code` of a response. */
  readonly errorCode: number;
  /** The HTTP status: the first three digits of the code. */
  readonly status: number;

  constructor(code: keyof typeof REGISTRY_CODES | number, message: string) {
    super(message);
    this.name = 'RegistryError';
    this.errorCode = typeof code === 'number' ? code : REGISTRY_CODES[code];
    this.status = Number(String(this.errorCode).slice(0, 3));
  }
}

/** Clients look for the words "Invalid schema". */
export function invalidSchema(why: string): RegistryError {
  return new RegistryError('invalidSchema', `Invalid schema: ${why}`);
}

export function isNotFound(error: unknown): error is RegistryError {
  return error instanceof RegistryError && error.status === 404;
}
