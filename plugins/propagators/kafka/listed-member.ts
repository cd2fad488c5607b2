/**
 * The member of a group for a definition that merges (E675). It reads nothing, and no work waits for it or fails with it.
 *
 * | the group has | this member |
 * |---|---|
 * | only members like itself | is given partitions, which only Kafka's tools notice |
 * | readers of this app, as from before a deploy | gives way, so they keep all partitions |
 * | a member of another ensemble, at the first join | holds up its reader, which fails if that member stays |
 * | a member or offsets of another program | stays out for good: it could take that one's partitions, and overwrite its offsets |
 */

import type { Consumer } from '@platformatic/kafka';
import {
  type BrokerGroups,
  backoffMs,
  type ListedMember,
  type ListedOffset,
  type ListedReader,
  type TopicAddress,
} from 'threadkeeper/plugin';
import { assignSpread, protocolOf } from './assigner.ts';
import { isRefusal, type KafkaCluster, KafkaRefusal, kafkaCode } from './cluster.ts';
import { claimGroup, lookAtMembers } from './group-owner.ts';
import {
  closeMember,
  closeWithoutLeaving,
  commitOffsets,
  fetchOffsets,
  joinedAs,
  sessionOptionsOf,
  TELL_MS,
} from './group-requests.ts';
import { clientIdOf, isOfOtherApp, readEnsembleId, refuseOtherApps } from './other-apps.ts';

const BACKOFF = { delayMs: 100, maxDelayMs: 30_000 };
/** A coordinator that moves, or a rebalance, causes a few failures in a row. */
const QUIET_FAILURES = 6;
/** How long a stop waits for a join. By default, Kafka delays a group's first one by three seconds, and again if more members come. */
const CLOSE_MS = 8000;
/** A broker that is down must not hold up a stop for that long. */
const CLOSE_ATTEMPTS = 10;
const CLOSE_RETRY_MS = 100;
const LEAVE_MS = 1000;

interface MemberOptions {
  readonly group: string;
  readonly reader: ListedReader;
  readonly sessionTimeoutMs: number;
  /** Resolves once the brokers have responded. */
  readonly whenOpen: Promise<unknown>;
  readonly onClosed: () => void;
}

/** See `GroupListing.offsetsOf`. */
export async function listedOffsets(
  cluster: KafkaCluster,
  { group, topic, signal }: { readonly group: string; readonly topic: TopicAddress; readonly signal: AbortSignal },
): Promise<readonly ListedOffset[]> {
  const groupId = cluster.prefix + group;
  const partitions = Array.from({ length: topic.partitions }, (_, partition) => partition);
  const ask = async (): Promise<readonly ListedOffset[]> => {
    try {
      const coordinator = await cluster.groupCoordinatorOf(groupId);
      return await fetchOffsets(cluster.call, { groupId, coordinator, topic: topic.name, partitions });
    } catch (error) {
      if (kafkaCode(error) === 'GROUP_AUTHORIZATION_FAILED') return [];
      throw error;
    }
  };
  return await cluster.withRetries(`group ${group}`, ask, { signal });
}

export class MergeMember implements ListedMember {
  readonly #cluster: KafkaCluster;
  readonly #groups: BrokerGroups;
  readonly #options: MemberOptions;
  /** The group's name in Kafka. */
  readonly #groupId: string;
  readonly #stopping = new AbortController();
  readonly #closing = new AbortController();
  readonly #running: Promise<void>;
  #closed: Promise<void> | null = null;
  #ensemble = '';
  #consumer: Consumer | null = null;
  /** The topics with which the client has joined. Null if it has failed, and has to join again. */
  #subscription: string | null = null;
  /** Whether the group may have new members since the last look. */
  #hasRebalanced = false;
  #isAdmitted = false;
  #isClaimed = false;
  /** Another app or program has the group. */
  #isOut = false;
  /** How often the reader has moved, and how many of those moves Kafka knows. */
  #moves = 0;
  #toldMoves = 0;
  #failures = 0;
  /** Whether the last failure is one that only a person can end. */
  #isRefused = false;
  #hasWarned = false;

  constructor(cluster: KafkaCluster, groups: BrokerGroups, options: MemberOptions) {
    this.#cluster = cluster;
    this.#groups = groups;
    this.#options = options;
    this.#groupId = cluster.prefix + options.group;
    this.#running = this.#run().catch(() => {}); // it stops, or the topic has reported why it does not open
  }

  onMoved(): void {
    this.#moves += 1;
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #run(): Promise<void> {
    await this.#options.whenOpen;
    while (!this.#isOut) {
      await this.#tryStep();
      const delayMs = this.#failures === 0 ? TELL_MS : backoffMs(BACKOFF, this.#failures);
      await this.#cluster.context.clock.wait(delayMs, this.#stopping.signal);
    }
  }

  async #tryStep(): Promise<void> {
    try {
      await this.#step();
      [this.#failures, this.#isRefused, this.#hasWarned] = [0, false, false];
    } catch (error) {
      if (!this.#closing.signal.aborted) this.#onFailure(error);
    }
    if (this.#isOut) await this.#leave();
  }

  async #step(): Promise<void> {
    this.#closing.signal.throwIfAborted();
    const topics = this.#options.reader.inputs().map(({ name }) => name);
    if (this.#subscription !== topics.join()) {
      this.#ensemble ||= await readEnsembleId(this.#groups);
      await this.#lookAtMembers();
      if (!this.#isOut) await this.#join(topics);
    }
    if (this.#hasRebalanced && !this.#isOut) await this.#lookAtMembers();
    if (this.#isBehind) await this.#tell();
  }

  get #isBehind(): boolean {
    return this.#toldMoves < this.#moves && !this.#isOut;
  }

  /** A new client takes over the old one's id. Otherwise the group would wait until that one's session ends. */
  async #join(topics: readonly string[]): Promise<void> {
    const { clients, context } = this.#cluster;
    const old = this.#consumer;
    const memberId = old?.memberId ?? null;
    this.#consumer = null;
    if (old !== null) await (old.isActive() ? closeMember(old) : closeWithoutLeaving(old));
    this.#closing.signal.throwIfAborted();
    const consumer = clients.consumer({
      clientId: clientIdOf(context.neighbours?.ownId, this.#ensemble),
      groupId: this.#groupId,
      ...sessionOptionsOf(this.#options.sessionTimeoutMs),
      partitionAssigner: assignSpread,
      protocols: [protocolOf(() => ({ partitions: [], count: 0, givesWay: true }))],
    });
    [this.#consumer, this.#subscription, consumer.memberId] = [consumer, null, memberId];
    // Kafka lets a group's offsets expire in the topics that no member names.
    for (const topic of topics) consumer.topics.track(topic);
    const onBroken = (): void => {
      if (this.#consumer === consumer) this.#subscription = null;
    };
    consumer.on('error', onBroken).on('consumer:heartbeat:error', onBroken);
    consumer.on('consumer:group:join', () => (this.#hasRebalanced = true));
    await consumer.joinGroup({});
    this.#subscription = topics.join();
  }

  async #lookAtMembers(): Promise<void> {
    const isMember = this.#subscription !== null;
    const { members, otherProgram } = await lookAtMembers(this.#cluster, this.#groupId);
    this.#hasRebalanced = false;
    if (otherProgram !== null) return this.#stayOut(otherProgram);
    this.#isClaimed ||= await claimGroup(this.#cluster, this.#groups, this.#options.group);
    if (!this.#isClaimed) return this.#stayOut('it has offsets that are not ours');
    // Two apps that start together both find an empty group, so each looks again once it is a member.
    if (!this.#isAdmitted && members.some(({ clientId }) => isOfOtherApp(clientId, this.#ensemble)))
      await this.#untilOtherAppGoes();
    this.#isAdmitted ||= isMember;
  }

  #stayOut(sign: string): void {
    [this.#isOut, this.#hasWarned] = [true, false];
    this.#warn(`another program uses that group (${sign}). Give one of the two another name, and restart`);
  }

  async #untilOtherAppGoes(): Promise<void> {
    const { signal } = this.#closing;
    const { group, reader, sessionTimeoutMs } = this.#options;
    const check = { groupId: this.#groupId, ensemble: this.#ensemble, sessionTimeoutMs, signal };
    const gone = this.#cluster.withRetries(`group ${group}`, () => refuseOtherApps(this.#cluster, check), { signal });
    reader.onOtherApp(gone);
    await gone.catch((error: unknown) => {
      if (!(error instanceof KafkaRefusal)) throw error;
      this.#isOut = true;
    });
  }

  async #tell(): Promise<void> {
    const [moves, isFinal] = [this.#moves, this.#stopping.signal.aborted];
    const found = await this.#options.reader.offsets(this.#closing.signal);
    const all = Array.from(found, ([{ name }, offsets]) => ({ topic: name, offsets: offsets.entries() }));
    if (all.length > 0) await commitOffsets(joinedAs(this.#consumer), all, { isFinal });
    this.#toldMoves = moves;
  }

  #onFailure(error: unknown): void {
    this.#failures += 1;
    this.#isRefused = isRefusal(kafkaCode(error));
    if (this.#isRefused || this.#failures > QUIET_FAILURES) this.#warn(this.#cluster.explain(error));
  }

  #warn(cause: string): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const { group } = this.#options;
    this.#cluster.context.log.warn(
      `pipeline ${group} cannot copy its position to Kafka's group ${this.#groupId}, where Kafka's tools and a new ensemble look for it: ${cause}`,
    );
  }

  async #close(): Promise<void> {
    const { clock } = this.#cluster.context;
    const { signal } = this.#closing;
    this.#stopping.abort();
    // Once more, because a new ensemble trusts only the final offsets (E676).
    if (this.#moves > 0) this.#moves += 1;
    const mayTell = (): boolean => this.#isBehind && !this.#isRefused;
    const tellRest = async (): Promise<void> => {
      await this.#running;
      for (let attempt = 1; attempt <= CLOSE_ATTEMPTS && mayTell(); attempt += 1) {
        await this.#tryStep();
        if (mayTell()) await clock.wait(CLOSE_RETRY_MS, signal);
      }
    };
    if (mayTell()) await Promise.race([tellRest(), clock.wait(CLOSE_MS, signal)]);
    if (this.#isBehind) this.#warn('the process stops before Kafka has responded');
    this.#closing.abort(new Error(`group ${this.#options.group} was left`));
    await this.#leave();
    this.#options.onClosed();
  }

  /** Never rejects. */
  async #leave(): Promise<void> {
    const consumer = this.#consumer;
    if (consumer === null) return;
    this.#consumer = null;
    const late = new AbortController();
    const leaving = consumer.isActive() ? closeMember(consumer) : this.#leaveInRebalance(consumer);
    await Promise.race([leaving, this.#cluster.context.clock.wait(LEAVE_MS, late.signal)]).catch(() => {});
    late.abort();
    // Without a response, the group waits for the session to end.
    await consumer.connections.close().catch(() => {});
  }

  /** A join blocks the member's own connection. */
  async #leaveInRebalance(consumer: Consumer): Promise<void> {
    const { memberId, coordinatorId } = consumer;
    await closeWithoutLeaving(consumer);
    if (memberId === null || coordinatorId === null) return;
    const members = [{ memberId, groupInstanceId: null, reason: 'its process stops' }];
    await this.#cluster.call('LeaveGroup', coordinatorId, [this.#groupId, members]);
  }
}
