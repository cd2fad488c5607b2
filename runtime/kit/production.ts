/** Whether the host runs in production, where nobody edits its files and nothing reloads its modules. */

export function isProduction(): boolean {
  return process.env.NODE_ENV === 'production';
}
