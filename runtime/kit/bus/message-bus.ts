/**
 * The bus: point-to-point FIFO links between the threads of a process, and the interface that the rest of the
 * program uses. Frames are bytes, gathered and sent as one batch, over a MessagePort or a simulated network.
 *
 * A link is up until it is down, and never up again: to continue, make a new one. It delivers a prefix of
 * what was sent, in order, each frame once; what was not delivered when it went down is lost.
 */

import type { JuteWriter } from '../../../core/kit/jute-writer.ts';

/**
 * Why a link went down.
 * - `closed`: this end closed it.
 * - `peer`: the other end closed it, or its thread exited.
 * - `slow`: the peer reads too slowly, so the queue reached `queueBytesMax`.
 * - `cut`: fault injection.
 * - `lossy`: an injected fault dropped frames, so later ones must not be delivered.
 */
export type LinkDownReason = 'closed' | 'peer' | 'slow' | 'cut' | 'lossy';

/**
 * @param bytes  never reused by the bus, so you can keep views of it
 * @param start, end  the frame's range in `bytes`
 */
export type FrameListener = (bytes: Buffer, start: number, end: number) => void;

/**
 * One end of a link. To send a frame, call `beginFrame`, write to the returned writer, and call `endFrame`. Frames are
 * sent on the next `flush`, or automatically when the current callback ends.
 */
export interface Link {
  /** Returns the writer for one frame. Don't reset it, and don't use it after `endFrame`. */
  beginFrame(): JuteWriter;
  endFrame(): void;
  /** Sends a copy of these bytes as one frame. */
  send(bytes: Uint8Array): void;
  /** Posts all buffered frames in one message. A host calls it at the end of its turn. */
  flush(): void;

  /** Bytes sent that the peer has not consumed yet. */
  readonly queuedBytes: number;
  /** False while the queue is so full that senders should wait if they can (`writableBytes`). */
  readonly writable: boolean;
  readonly isUp: boolean;

  /** Frames start to arrive once a listener is set. One listener; setting another replaces it. */
  onFrames(listener: FrameListener): void;
  /** Called after the last frame of each batch. A host runs its turn here. */
  onBatchEnd(listener: () => void): void;
  /** Called once, after all received frames have been delivered. */
  onDown(listener: (reason: LinkDownReason) => void): void;
  /** Called when `writable` becomes true again. */
  onWritable(listener: () => void): void;

  /** Stops delivering incoming frames, so they queue up at the peer instead of in this thread. */
  pause(): void;
  resume(): void;
  /** Sends as many buffered frames as the peer has room for, then closes the link. Idempotent. */
  close(): void;

  /** Injects a fault into what this end sends. Call it on both ends for both directions. See link-faults.ts. */
  inject(fault: LinkFault): void;
  heal(): void;
}

export type LinkFault =
  /** Discards what is sent. Healing takes the link down (`lossy`), because no frame may follow a gap. */
  | { readonly type: 'drop' }
  /** Delays all frames by `ms`, in order. */
  | { readonly type: 'delay'; readonly ms: number }
  /** Holds all frames back, in order, until it heals. `queueBytesMax` still applies. */
  | { readonly type: 'freeze' }
  /** Takes the link down at once. */
  | { readonly type: 'cut' };

export interface LinkOptions {
  /** Bytes that may be queued at this end; reaching it takes the link down (`slow`). Default 64 MiB. */
  readonly queueBytesMax: number;
  /** From this many queued bytes on `writable` is false, until half of them are left. Default 1 MiB. */
  readonly writableBytes: number;
  /** Bytes posted that the peer has not taken yet; more waits at this end. Default 1 MiB. */
  readonly windowBytes: number;
  /** Whether what was gathered is posted at the end of the task, even without `flush`. Default true. */
  readonly autoFlush: boolean;
}

export const LINK_DEFAULTS: LinkOptions = Object.freeze({
  queueBytesMax: 64 << 20,
  writableBytes: 1 << 20,
  windowBytes: 1 << 20,
  autoFlush: true,
});

/** A thread's name on the bus: `main`, `replica:2`, `client:7`. */
export type EndpointName = string;
