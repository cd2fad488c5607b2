/** Finds Kafka's error code in an error of the client. */

/** Errors that come with another one, which names the cause. */
const VAGUE = new Set(['UNKNOWN_SERVER_ERROR', 'OPERATION_NOT_ATTEMPTED']);

/** Kafka's name of the error, which the client may have wrapped; null for other errors. */
export function kafkaCode(error: unknown): string | null {
  if (typeof error !== 'object' || error === null) return null;
  if ('apiId' in error && typeof error.apiId === 'string') return error.apiId;
  const inner: readonly unknown[] = 'errors' in error && Array.isArray(error.errors) ? error.errors : [];
  const codes = ['cause' in error ? error.cause : null, ...inner].flatMap((one) => kafkaCode(one) ?? []);
  return codes.find((code) => !VAGUE.has(code)) ?? codes[0] ?? null;
}
