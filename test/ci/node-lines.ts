/**
 * What another line of Node.js may answer differently: where we lean on its APIs rather than on the language. All other code computes the
 * same there, and is tested once. Each entry is the start of a path.
 */

const ON_EVERY_LINE = [
  'scenario/async-context', // where Node.js keeps the stores of AsyncLocalStorage
  'unit/runtime/kit/code-cache', // V8's cached code
  'unit/runtime/kit/default-export', // require of ES modules
  'unit/runtime/kit/syntax-place', // where a syntax error is
  'unit/runtime/ensemble/replica/thread-time', // the processor time of a thread
  'unit/runtime/app/config/find', // whether TypeScript runs as it is
  'unit/runtime/events/storage/records/', // zstd, which Node.js 20 lacks
  'unit/runtime/events/store/', // node:sqlite instead of libsql
  'unit/runtime/testing/virtual-clock', // which requests to the file system Node.js lists
  'programs/packaging', // its warning, and what loads undici
];

/** On the oldest line alone: the lines between behave like it, or like Node.js 26. */
const ON_OLDEST_LINE = [
  'faults/store-faults', // the errors of node:sqlite
  'unit/runtime/kit/bus/', // ports between threads
  'unit/runtime/kit/resting-garbage', // V8's collector
  'unit/runtime/kit/shared-abort', // AbortSignal
  'unit/runtime/kit/take-turn', // the loop's turns
  'unit/runtime/ensemble/replica/', // worker threads: their start, end and messages
  'unit/runtime/ensemble/storage/file-storage', // files: sync, rename, truncate
  'unit/runtime/ensemble/storage/snapshot-compression',
  'unit/runtime/ensemble/net/', // TLS servers
  'unit/runtime/ensemble/admin/admin-server', // HTTP servers
  'unit/runtime/client/connection/socket-transport', // sockets
  'unit/runtime/client/recipes/leader-selector', // AsyncLocalStorage
  'unit/runtime/cli/shell/session', // readline
  'unit/plugins/generators/http/',
  'unit/plugins/generators/lines/', // watched files
  'unit/plugins/handlers/webhook', // HTTP clients and their agents
  'unit/plugins/workflow/oracle', // the scopes of race and map, with another AsyncLocalStorage
  'world/few-seeds', // Node's streams and HTTP parser under simulated sockets
  'unit/runtime/testing/idle', // the order of promises, timers and the loop's turns
  'unit/runtime/testing/teardown', // which handles keep a process alive
  'unit/runtime/pipelines/operations/reload/edited-code', // module hooks
  'programs/doctor-and-init', // TypeScript plugins; a first project, run
  'faults/node-flags', // --watch, and heap flags in threads
  'faults/plugin-handling', // memory limits of threads
  'scenario/remote-restarts', // 100-continue, and how a server closes its connections
  'scenario/security', // TLS clients, certificates of older kinds
  'scenario/status', // `start` as a process, asked and told by others
  'interop/kafka-faults', // @platformatic/kafka 1, because Node.js 20 cannot run version 2
];

/** .ci/run itself runs on Node.js 26, and fetches these lines. */
export const NODE_LINES: Readonly<Record<string, readonly string[]>> = {
  20: [...ON_EVERY_LINE, ...ON_OLDEST_LINE],
  22: ON_EVERY_LINE,
  24: ON_EVERY_LINE,
};

/** Whenever CI runs this file, it runs it on these lines too. */
export function olderLinesOf(name: string): string[] {
  return Object.keys(NODE_LINES).filter((line) => NODE_LINES[line]?.some((start) => name.startsWith(start)));
}
