/**
 * A replica's links to its peers: encodes and decodes the peer messages.
 *
 * A link exists as soon as the peer's thread is created, long before that runs. If it counted as up then, an election
 * would wait for the vote of a thread that is still loading. So each end first sends an empty frame, its hello, and the
 * link is up when the peer's has arrived.
 */

import { type PeerMessage, readPeerMessage, writePeerMessage } from '../../../core/ensemble/jute/quorum.ts';
import type { PeerId } from '../../../core/kit/ids.ts';
import { JuteReader } from '../../../core/kit/jute-reader.ts';
import type { Link } from '../../kit/bus/message-bus.ts';
import { preciseMs } from '../../kit/clock.ts';

interface PeerLinksListener {
  onMessage(from: PeerId, message: PeerMessage): void;
  /** The peer has answered on this link. */
  onUp(peer: PeerId): void;
  /** Only for links that were up. */
  onDown(peer: PeerId): void;
  /** After `onDown`: the link was closed because the peer read too slowly. It needs a new one. */
  onSlow(peer: PeerId): void;
}

const HELLO = new Uint8Array(0);
/** How long a proposal waits at most for its commit, before it is posted to a follower that no quorum needs. */
const HELD_MS = 5;
/** After a commit that did not come in time, because another follower is slow or gone, proposals do not wait for so long. */
const IMPATIENT_MS = 50;

interface PeerLink {
  readonly link: Link;
  /** The last turn in which the peer said something. */
  heardIn: number;
  /** Whether anything was sent since the last post, and whether it includes what may not wait. */
  hasSent: boolean;
  isDue: boolean;
}

export class PeerLinks {
  readonly #listener: PeerLinksListener;
  readonly #links = new Map<PeerId, PeerLink>();
  /** The same links, most recently active first. */
  #byLastHeard: PeerLink[] = [];
  #turn = 0;
  #timer: NodeJS.Timeout | undefined;
  #impatientUntilMs = 0;
  readonly #up = new Set<Link>();
  readonly #reader = new JuteReader();

  constructor(listener: PeerLinksListener) {
    this.#listener = listener;
  }

  /** Replaces an earlier link to the same peer. */
  add(peer: PeerId, link: Link): void {
    this.#drop(peer, this.get(peer));
    const entry: PeerLink = { link, heardIn: 0, hasSent: false, isDue: false };
    this.#links.set(peer, entry);
    this.#sortLinks();
    link.onDown((reason) => {
      this.#drop(peer, link);
      if (reason === 'slow') this.#listener.onSlow(peer);
    });
    link.onFrames((bytes, start, end) => {
      if (entry.heardIn !== this.#turn) this.#onHeard(entry);
      if (end > start) this.#listener.onMessage(peer, readPeerMessage(this.#reader.reset(bytes, start, end)));
      else this.#onHello(peer, link);
    });
    link.send(HELLO);
    link.flush();
  }

  *entries(): Iterable<readonly [peer: PeerId, link: Link]> {
    for (const [peer, { link }] of this.#links) yield [peer, link];
  }

  get(peer: PeerId): Link | undefined {
    return this.#links.get(peer)?.link;
  }

  /** Messages over a link that is down are lost, as the protocol expects. */
  send(to: PeerId, message: PeerMessage): void {
    const entry = this.#links.get(to);
    if (entry === undefined || !entry.link.isUp) return;
    writePeerMessage(entry.link.beginFrame(), message);
    entry.link.endFrame();
    entry.hasSent = true;
    if (!mayWait(message)) entry.isDue = true;
  }

  /**
   * Ends a turn, and posts what was sent. Proposals without a commit go immediately to the `neededCount` most recently
   * active peers, and to all that were active in this turn. The others get them together with the commit. A single
   * write then wakes their threads only once, and their disk syncs don't compete with those that the client waits for.
   */
  flush(neededCount: number): void {
    let holds = false;
    let place = -1;
    for (const entry of this.#byLastHeard) {
      place += 1;
      if (!entry.hasSent) continue;
      const isNeeded = entry.isDue || place < neededCount || entry.heardIn === this.#turn;
      if (isNeeded || preciseMs() < this.#impatientUntilMs) post(entry);
      else holds = true;
    }
    this.#turn += 1;
    if (holds) this.#timer ??= setTimeout(() => this.#postHeld(), HELD_MS);
    else this.#stopTimer();
  }

  #onHeard(entry: PeerLink): void {
    entry.heardIn = this.#turn;
    if (entry !== this.#byLastHeard[0]) this.#sortLinks();
  }

  #sortLinks(): void {
    this.#byLastHeard = [...this.#links.values()].sort((a, b) => b.heardIn - a.heardIn);
  }

  #stopTimer(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #postHeld(): void {
    this.#timer = undefined;
    this.#impatientUntilMs = preciseMs() + IMPATIENT_MS;
    for (const entry of this.#links.values()) post(entry);
  }

  /** Whether every link has room for bulk data such as a snapshot. */
  get isWritable(): boolean {
    for (const { link } of this.#links.values()) if (!link.writable) return false;
    return true;
  }

  close(): void {
    this.#stopTimer();
    for (const [peer, { link }] of this.#links) {
      this.#links.delete(peer);
      link.close();
    }
  }

  #onHello(peer: PeerId, link: Link): void {
    if (this.get(peer) !== link || this.#up.has(link)) return;
    this.#up.add(link);
    this.#listener.onUp(peer);
  }

  #drop(peer: PeerId, link: Link | undefined): void {
    if (link === undefined || this.get(peer) !== link) return;
    this.#links.delete(peer);
    this.#sortLinks();
    link.close();
    if (this.#up.delete(link)) this.#listener.onDown(peer);
  }
}

function mayWait(message: PeerMessage): boolean {
  return message.type === 'packet' && message.packet.type === 'proposal';
}

function post(entry: PeerLink): void {
  entry.link.flush();
  entry.hasSent = false;
  entry.isDue = false;
}
