/** The entry of a thread that inherits the process's flags. With `--input-type`, Node.js refuses a file as its entry. */

export function threadEntryOf(file: URL): URL {
  if (!process.execArgv.some((flag) => flag.startsWith('--input-type'))) return file;
  return new URL(`data:text/javascript,${encodeURIComponent(`import ${JSON.stringify(file)};`)}`);
}
