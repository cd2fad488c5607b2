/**
 * A client in virtual time that only follows: places whose commits it has told, over changing connections, replicas and
 * sessions, by the very table that our client keeps (runtime/client/watches/follows.ts). What it hears must be the committed
 * history, each commit that concerns the place once, in order, with all of its changes, and before any reply that shows it
 * (I27). Where a replica remembers no more, it says from where on it does, and the follower goes on there (I28).
 */

import { readConnectResponse, writeConnectRequest } from '../../../core/ensemble/jute/connect.ts';
import { ExtensionXid, readCapabilities, writeExtensionRequest } from '../../../core/ensemble/jute/extensions.ts';
import { FollowMode } from '../../../core/ensemble/jute/follow.ts';
import { FrameDecoder } from '../../../core/ensemble/jute/frame.ts';
import { OpCode, SpecialXid } from '../../../core/ensemble/jute/op-code.ts';
import type { FollowTarget } from '../../../core/ensemble/tree/commit-followers.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { CompactedError } from '../../../core/kit/errors.ts';
import { NO_SESSION, type PeerId, type SessionId } from '../../../core/kit/ids.ts';
import { JuteReader } from '../../../core/kit/jute-reader.ts';
import { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { toZxid } from '../../../core/kit/zxid.ts';
import { writeFrame, writeNothing } from '../../../runtime/client/connection/frame-writer.ts';
import { RequestQueue } from '../../../runtime/client/session/request-queue.ts';
import { FollowTable, type ReportedCommit } from '../../../runtime/client/watches/follows.ts';
import { describeZxid } from '../../support/describe-peer.ts';
import { contentOf, type FollowedHistory, HistoryCursor, textOf } from '../../support/followed-history.ts';
import type { AgreementChecker } from '../checkers/agreement.ts';
import type { Cluster } from '../cluster.ts';
import type { Prng } from '../prng.ts';
import { ReplicaHost } from '../replica-host.ts';
import { sessionKey } from './operation.ts';
import { ClientWire, type HangUp, type WireEnd } from './wire.ts';

const TIMEOUT_MS = 2000;
const TURN_MS = [5, 30] as const;
const PLACES: readonly FollowTarget[] = [
  { mode: FollowMode.data, path: '/a' },
  { mode: FollowMode.children, path: '/e' },
  { mode: FollowMode.children, path: '/' },
  { mode: FollowMode.tree, path: '/q' },
  { mode: FollowMode.tree, path: '/' },
];

interface FollowedPlace {
  readonly place: FollowTarget;
  readonly cursor: HistoryCursor;
  /** Of the last commit told, or from where on a replica remembers. */
  toldTo: number;
}

export interface CommitFollowerParts {
  readonly name: string;
  readonly cluster: Cluster;
  readonly prng: Prng;
  readonly delayUs: readonly [number, number];
  readonly agreement: AgreementChecker;
  readonly history: FollowedHistory;
}

export class CommitFollower implements WireEnd {
  readonly #parts: CommitFollowerParts;
  readonly #follows = new FollowTable();
  readonly #queue = new RequestQueue({ requestsMax: 1000, bytesMax: 1 << 20 });
  readonly #places: FollowedPlace[];
  #session: { readonly id: SessionId; readonly password: Uint8Array } | null = null;
  #lastZxid = 0;
  #wire: ClientWire | null = null;
  #decoder = new FrameDecoder();
  #isEstablished = false;
  #lastHeardUs = 0;
  #lastSentUs = 0;
  #connectAtUs = 0;
  #violation: unknown = null;

  constructor(parts: CommitFollowerParts) {
    this.#parts = parts;
    this.#places = PLACES.map((place) => ({ place, cursor: new HistoryCursor(parts.history, place), toldTo: 0 }));
    for (const followed of this.#places) this.#follow(followed);
  }

  get sessionKey(): string {
    return this.#session === null ? '' : sessionKey(this.#session.id);
  }

  get target(): PeerId | null {
    return this.#wire?.host.id ?? null;
  }

  start(): void {
    const { cluster, prng } = this.#parts;
    const [low, high] = TURN_MS;
    cluster.scheduler.after(prng.between(low * 1000, high * 1000), () => {
      this.#turn();
      this.start();
    });
  }

  stall(): void {
    this.#wire?.stall();
  }

  disconnect(how: HangUp, awayMs = 0): void {
    if (this.#wire === null) return;
    this.#wire.hangUp(how);
    this.#onDisconnected(awayMs);
  }

  /** Everything that was committed has been told, at every place. */
  get isEven(): boolean {
    const { history, agreement } = this.#parts;
    history.advance(agreement.committed);
    return this.#places.every(({ cursor }) => cursor.next() === null);
  }

  onBytes(bytes: Uint8Array): void {
    this.#lastHeardUs = this.#parts.cluster.scheduler.nowUs;
    const wire = this.#wire;
    this.#decoder.push(bytes, (frame, start, end) => {
      if (this.#wire === wire) this.#onFrame(new JuteReader(frame, start, end));
      if (this.#violation !== null) throw this.#violation;
    });
  }

  onClosed(): void {
    this.#onDisconnected(0);
  }

  #follow(followed: FollowedPlace): void {
    const { place, toldTo } = followed;
    this.#follows.add(
      { ...place, shownPath: place.path, since: toldTo },
      {
        onCommit: (commit) => this.#judge(() => this.#onCommit(followed, commit)),
        onEnd: (error) => this.#judge(() => this.#onEnd(followed, error)),
      },
    );
  }

  /** What a listener throws, the table keeps from the frame that it came with. */
  #judge(judgement: () => void): void {
    try {
      judgement();
    } catch (error) {
      this.#violation ??= error;
    }
  }

  #onEnd(followed: FollowedPlace, error: unknown): void {
    invariant(error instanceof CompactedError, 'only what is not remembered ends it', { error: String(error) });
    this.#onCompacted(followed, error.oldestZxid);
  }

  #onCommit(followed: FollowedPlace, { zxid, changes }: ReportedCommit): void {
    const { place, cursor } = followed;
    const { history, agreement, cluster } = this.#parts;
    history.advance(agreement.committed);
    const expected = cursor.next();
    const told = changes.map(({ type, path, data, version }) => ({ type, path, content: contentOf(data, version) }));
    const text = textOf(place, told);
    this.#write(() => `is told ${describeZxid(toZxid(zxid))} ${text}`);
    invariant(expected?.zxid === zxid && expected.text === text, 'I27: the next commit is told, whole', {
      follower: this.#parts.name,
      place: `${place.mode} ${place.path}`,
      told: `${zxid}: ${text}`,
      expected: expected === null ? 'nothing' : `${expected.zxid}: ${expected.text}`,
    });
    followed.toldTo = zxid;
    cursor.pass(zxid);
    if (zxid > this.#lastZxid) this.#lastZxid = zxid;
    cluster.marks.hit('commit told to a follower');
  }

  #onCompacted(followed: FollowedPlace, oldest: number): void {
    invariant(oldest > followed.toldTo, 'I28: what is called forgotten lies before what is remembered', {
      oldest,
      toldTo: followed.toldTo,
    });
    followed.toldTo = oldest;
    followed.cursor.pass(oldest);
    this.#parts.cluster.marks.hit('follower told that the history is compacted');
    // With the next connection: this one's answers to the others are still to come.
    this.#follow(followed);
    this.#parts.cluster.scheduler.after(1, () => this.disconnect('in order'));
  }

  #turn(): void {
    const { nowUs } = this.#parts.cluster.scheduler;
    if (this.#wire === null) {
      if (nowUs >= this.#connectAtUs) this.#connect();
      return;
    }
    if (nowUs - this.#lastHeardUs > (TIMEOUT_MS * 2000) / 3) return this.disconnect('in order');
    if (this.#isEstablished && nowUs - this.#lastSentUs > TIMEOUT_MS * 100) this.#ping(this.#wire);
  }

  #ping(wire: ClientWire): void {
    const writer = new JuteWriter();
    writeFrame(writer, { xid: SpecialXid.ping, op: OpCode.ping, writeBody: writeNothing, body: null });
    this.#lastSentUs = this.#parts.cluster.scheduler.nowUs;
    wire.send(writer.copy());
  }

  #connect(): void {
    const { cluster, prng, delayUs } = this.#parts;
    const host = cluster.hostOf(prng.pick(cluster.everybody));
    if (!(host instanceof ReplicaHost)) return;
    this.#write(() => `connects to ${host.id}`);
    this.#decoder = new FrameDecoder();
    this.#lastHeardUs = cluster.scheduler.nowUs;
    this.#wire = new ClientWire(cluster, prng.fork(), delayUs, host, this);
    const writer = new JuteWriter();
    const start = writer.reserve(4);
    writeConnectRequest(writer, {
      protocolVersion: 0,
      lastZxidSeen: this.#lastZxid,
      timeoutMs: TIMEOUT_MS,
      sessionId: this.#session?.id ?? NO_SESSION,
      password: this.#session?.password ?? new Uint8Array(16),
      readOnly: false,
    });
    writeExtensionRequest(writer);
    writer.patchInt(start, writer.length - start - 4);
    this.#wire.send(writer.copy());
  }

  #onConnected(reader: JuteReader): void {
    const { sessionId, password, timeoutMs } = readConnectResponse(reader);
    if (timeoutMs === 0) {
      this.#write(() => 'is told that its session is gone');
      this.#session = null;
      return;
    }
    this.#session = { id: sessionId, password: Uint8Array.from(password) };
    this.#isEstablished = true;
    const writer = new JuteWriter();
    const capabilities = readCapabilities(reader);
    // As with a list of one server: what that has forgotten is an end.
    const alone = { server: '', serverCount: 1, onLeave: () => undefined };
    this.#follows.armAll({ queue: this.#queue, writer, capabilities, ...alone });
    this.#lastSentUs = this.#parts.cluster.scheduler.nowUs;
    this.#wire?.send(writer.copy());
  }

  // In the order of runtime/client/session/session.ts.
  #onFrame(reader: JuteReader): void {
    if (!this.#isEstablished) return this.#onConnected(reader);
    const xid = reader.readInt();
    const zxid = reader.readLong();
    const error = reader.readInt();
    if (xid === ExtensionXid.followedCommit) return this.#follows.onCommit(zxid, reader);
    this.#write(() => `< ${xid} ${describeZxid(toZxid(Math.max(zxid, 0)))}`);
    if (zxid > this.#lastZxid) this.#lastZxid = zxid;
    this.#follows.onReply(zxid);
    if (xid !== SpecialXid.ping) return this.#queue.onReply(xid, error, reader);
    // All places are live: their answers stand before this one.
    this.#requireToldThrough(zxid);
  }

  #requireToldThrough(zxid: number): void {
    const { history, agreement, name } = this.#parts;
    history.advance(agreement.committed);
    for (const { place, cursor } of this.#places) {
      const next = cursor.next();
      if (next === null || next.zxid > zxid) continue;
      invariant(false, 'I27: a commit is told before any reply that shows it', {
        follower: name,
        place: `${place.mode} ${place.path}`,
        untold: next.zxid,
        shown: zxid,
      });
    }
  }

  #onDisconnected(awayMs: number): void {
    const { cluster, prng } = this.#parts;
    this.#wire = null;
    this.#isEstablished = false;
    this.#queue.failSent('CONNECTION_LOSS', null);
    this.#follows.onDown();
    this.#connectAtUs = cluster.scheduler.nowUs + awayMs * 1000 + prng.between(0, 20_000);
  }

  #write(line: () => string): void {
    this.#parts.cluster.transcript.write(this.#parts.name, line);
  }
}
