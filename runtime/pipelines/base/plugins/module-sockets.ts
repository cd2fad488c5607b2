/**
 * Notes which modules open a socket while they are imported. Node.js reports each socket in the call that opens it, so the stack
 * shows the module. late-servers.ts finds a server that a callback opens later.
 */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { EventEmitter } from 'node:events';
import { pathToFileURL } from 'node:url';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { callSites, evaluatingModule } from '../../../kit/call-sites.ts';
import { mayListen, watchingLateServers } from './late-servers.ts';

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
 * @param texts  the code that `load` imports
 */
export async function watchingSockets<Result>(
  load: () => Promise<Result>,
  notesOf: (module: string) => { readonly notes: SocketNotes; readonly isAgain: boolean } | undefined,
  texts: readonly string[],
): Promise<Result> {
  const listens: Promise<void>[] = [];
  const evaluating = () => {
    const path = evaluatingModule(callSites());
    return path === undefined ? undefined : notesOf(pathToFileURL(path.replace(/\?.*/, '')).href);
  };
  const onMessage = (message: unknown, channel: string | symbol): void => {
    const module = evaluating();
    if (module === undefined) return;
    module.notes.hasOpenedSocket = true;
    const { server, socket = server } = propertiesOf(message);
    const mayCollide = module.isAgain && channel !== 'net.client.socket';
    if (mayCollide && socket instanceof EventEmitter) listens.push(untilListening(socket, module.notes));
  };
  for (const channel of CHANNELS) subscribe(channel, onMessage);
  try {
    if (!texts.some(mayListen)) return await load();
    return await watchingLateServers(load, evaluating, ({ notes }) => (notes.hasOpenedSocket = true));
  } finally {
    for (const channel of CHANNELS) unsubscribe(channel, onMessage);
    await Promise.all(listens);
  }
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
