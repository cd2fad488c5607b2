/**
 * Notes which modules open a socket while they are imported. Node.js reports each socket in the call that opens it, so the stack
 * shows the module. late-servers.ts finds a server that a callback opens later.
 */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { EventEmitter } from 'node:events';
import { pathToFileURL } from 'node:url';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { callSites, evaluatingModule } from '../../../kit/call-sites.ts';
import { watchingLateServers } from './late-servers.ts';
import { unlessPortIsTaken } from './taken-ports.ts';

const CHANNELS = ['tracing:net.server.listen:asyncStart', 'net.client.socket', 'udp.socket'];
/** A `listen` that has thrown never reports, and a UDP socket may never be bound. */
const LISTEN_WITHIN_MS = 1000;

/** What a module's first or later evaluation has done. */
export interface SocketNotes {
  hasOpenedSocket?: boolean;
  /** Why its server could not listen. The module has no listener for that error, so it would have ended the process. */
  listenError?: Error;
}

/**
 * Settles like `load`.
 * @param notesOf  gets a module's URL. `isAgain`: an earlier instance may have its port
 * @param keepable  URLs of the modules that a server would keep through a reload
 * @param texts  the code that `load` imports
 */
export async function watchingSockets<Result>(
  load: () => Promise<Result>,
  notesOf: (module: string) => { readonly notes: SocketNotes; readonly isAgain: boolean } | undefined,
  keepable: ReadonlySet<string>,
  texts: readonly string[],
): Promise<Result> {
  const listens: Promise<void>[] = [];
  const onMessage = (message: unknown, channel: string | symbol): void => {
    const module = notesOf(evaluatingUrl());
    if (module === undefined) return;
    module.notes.hasOpenedSocket = true;
    const { server, socket = server } = propertiesOf(message);
    const mayCollide = module.isAgain && channel !== 'net.client.socket';
    if (mayCollide && socket instanceof EventEmitter) listens.push(untilListening(socket, module.notes));
  };
  for (const channel of CHANNELS) subscribe(channel, onMessage);
  const evaluating = (): SocketNotes | undefined => {
    const url = evaluatingUrl();
    return keepable.has(url) ? notesOf(url)?.notes : undefined;
  };
  try {
    const guarded = () => unlessPortIsTaken(load);
    return await (keepable.size === 0 ? guarded() : watchingLateServers(guarded, evaluating, texts));
  } finally {
    for (const channel of CHANNELS) unsubscribe(channel, onMessage);
    await Promise.all(listens);
  }
}

/** Empty if no top level is running. */
function evaluatingUrl(): string {
  const path = evaluatingModule(callSites());
  return path === undefined ? '' : pathToFileURL(path.replace(/\?.*/, '')).href;
}

function untilListening(server: EventEmitter, notes: SocketNotes): Promise<void> {
  return new Promise((resolve) => {
    const end = (error?: Error): void => {
      clearTimeout(timer);
      server.off('listening', end).off('error', end);
      if (error !== undefined && server.listenerCount('error') === 0) notes.listenError = error;
      resolve();
    };
    const timer = setTimeout(end, LISTEN_WITHIN_MS);
    server.on('listening', end).prependListener('error', end);
  });
}
