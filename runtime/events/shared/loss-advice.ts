/** The way out of lost records, in the same words for `verify`, `backup`, `status`, the log and `/readyz`. */

export function lossAdvice(topic: string): string {
  const command = `threadkeeper events losses ${topic}`;
  return `restore the data directory from a backup, or run \`${command}\` on the running process to see what is lost and accept it`;
}
