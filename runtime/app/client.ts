/** Entry point `threadkeeper/client`: the ZooKeeper client, and `connectRuntime` for the events of a running process. */

export { EventFormatError } from '../../core/events/envelope/envelope.ts';
export { RequestError } from '../../core/events/results/reply.ts';
export { defineTopic, EventDataError } from '../../core/hooks/topic-definition.ts';
export { defineZnode } from '../../core/hooks/znode-definition.ts';
export * from '../client/index.ts';
export { PublishRefusedError } from '../events/shared/publish-refused-error.ts';
export { RuntimeConnectionError } from './calls/link/http-link.ts';
export type { RuntimeOperations } from './calls/operations/runtime-operations.ts';
export { type ConnectRuntimeOptions, connectRuntime, type RemoteRuntime } from './calls/remote/remote-runtime.ts';
