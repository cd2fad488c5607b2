/** The error of a call that the runtime's stop has cut off. Other processes know it by its message, so don't reword that. */

export function runtimeClosedError(): Error {
  return Object.assign(new Error('the runtime closes'), { code: 'RUNTIME_CLOSED' });
}
