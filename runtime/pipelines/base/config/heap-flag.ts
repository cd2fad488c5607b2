/** Finds a flag of the process that overrides the heap limits of its threads: V8 prefers the flag to `resourceLimits`. */

const HEAP_FLAG = /--max[-_](?:old[-_]space|heap)[-_]size(?:-percentage)?[= ]"?0*[1-9]\d*/;

/** What the log says about a handler's `memoryMiB`, or null if it holds. */
export function heapFlagWarning(
  memoryMiB: number,
  flags = [...process.execArgv, process.env.NODE_OPTIONS ?? ''].join(' '),
): string | null {
  const [flag] = HEAP_FLAG.exec(flags) ?? [];
  if (flag === undefined) return null;
  return (
    `memoryMiB (${memoryMiB}) cannot limit the heap of its threads, because ${flag} applies to every thread. ` +
    'Remove that flag from the command line or NODE_OPTIONS to enforce it'
  );
}
