import { KafkaError, KafkaErrorCode } from '../../../../../../core/events/kafka/error-code.ts';
import {
  encodeTransactionalProducer,
  parseTransactionalProducer,
  transactionalIdOf,
  transactionalIdPath,
} from '../../../../../../core/events/kafka/transactions/transaction-znode.ts';
import {
  addOffsets,
  addPartitions,
  begin,
  complete,
  decide,
  faultOfBatch,
  fence,
  isExpired,
  isPrepared,
  nextIdentity,
  outcomeIn,
  type PendingOffset,
  PRODUCER_EPOCH_MAX,
  type ProducerIdentity,
  planInit,
  type TransactionalProducer,
} from '../../../../../../core/events/kafka/transactions/transactional-producer.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../../support/seeds.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('events/kafka/transactions/transactional producer');

const FIRST: ProducerIdentity = { producerId: 7, producerEpoch: 0 };
const fresh = begin(FIRST, { expected: null, timeoutMs: 60_000, nowMs: 1 });

function offset(partition: number, value: number, groupId = 'g'): PendingOffset {
  return { groupId, topic: 't', partition, offset: value, leaderEpoch: -1, metadata: '' };
}

function ongoing(known: TransactionalProducer = fresh, partitions: readonly number[] = [0]): TransactionalProducer {
  return addPartitions(known, known, { added: new Map([['t', partitions]]), nowMs: 2 });
}

function refusal(work: () => unknown): number {
  return assert.throws(work, KafkaError).errorCode;
}

t('a transaction is committed once, and asking again is a success', () => {
  const decided = decide(ongoing(), FIRST, { isCommit: true, nowMs: 3 });
  assert.is(decided.state, 'PrepareCommit');
  assert.is(
    refusal(() => decide(decided, FIRST, { isCommit: true, nowMs: 4 })),
    KafkaErrorCode.concurrentTransactions,
  );
  const done = complete(decided);
  assert.is(decide(done, FIRST, { isCommit: true, nowMs: 5 }), done);
  assert.is(
    refusal(() => decide(done, FIRST, { isCommit: false, nowMs: 5 })),
    KafkaErrorCode.invalidTxnState,
  );
  assert.is(
    refusal(() => decide(fresh, FIRST, { isCommit: true, nowMs: 5 })),
    KafkaErrorCode.invalidTxnState,
  );
});

t('a new instance fences the one before, which is refused everywhere', () => {
  assert.is(planInit(ongoing(), null), 'abort');
  const aborted = complete(fence(ongoing(), { previous: null, nowMs: 3 }));
  assert.is(planInit(aborted, null), 'begin');
  const next = begin(nextIdentity(aborted) ?? FIRST, { expected: null, timeoutMs: 1, nowMs: 4 });
  assert.is(next.producerEpoch, 2);
  for (const late of [
    () => planInit(next, FIRST),
    () => ongoing({ ...next, ...FIRST }) && addPartitions(next, FIRST, { added: new Map(), nowMs: 5 }),
    () => addOffsets(next, FIRST, { added: [], nowMs: 5 }),
    () => decide(next, FIRST, { isCommit: true, nowMs: 5 }),
  ]) {
    assert.is(refusal(late), KafkaErrorCode.producerFenced);
  }
});

t('a producer that goes on after an error may repeat its request until it uses the new epoch', () => {
  const second = begin(nextIdentity(fresh) ?? FIRST, { expected: FIRST, timeoutMs: 1, nowMs: 2 });
  assert.is(planInit(second, FIRST), 'repeat');
  assert.is(
    refusal(() => planInit(ongoing(second), FIRST)),
    KafkaErrorCode.producerFenced,
  );
  // Its open transaction is aborted under an epoch that nobody got, so the repetition gets another one.
  const aborting = fence(ongoing(), { previous: FIRST, nowMs: 3 });
  assert.is(
    refusal(() => planInit(aborting, FIRST)),
    KafkaErrorCode.concurrentTransactions,
  );
  assert.is(planInit(complete(aborting), FIRST), 'begin');
});

t('a batch belongs to an open transaction only in partitions that have joined it', () => {
  const at = (partition: number, identity = FIRST) => ({ ...identity, topic: 't', partition });
  assert.is(faultOfBatch(ongoing(), at(0)), KafkaErrorCode.none);
  assert.is(faultOfBatch(ongoing(), at(1)), KafkaErrorCode.invalidTxnState);
  assert.is(
    faultOfBatch(decide(ongoing(), FIRST, { isCommit: true, nowMs: 3 }), at(0)),
    KafkaErrorCode.invalidTxnState,
  );
  assert.is(faultOfBatch(ongoing(), at(0, { ...FIRST, producerEpoch: 1 })), KafkaErrorCode.invalidProducerEpoch);
  assert.is(faultOfBatch(null, at(0)), KafkaErrorCode.invalidProducerIdMapping);
});

t('a used up producer id is replaced, with an epoch left to fence its last user', () => {
  const last = { ...fresh, producerEpoch: PRODUCER_EPOCH_MAX };
  assert.is(nextIdentity(last), null);
  assert.is(fence(ongoing(last), { previous: null, nowMs: 3 }).producerEpoch, 0x7fff);
  assert.is(nextIdentity({ ...last, producerEpoch: PRODUCER_EPOCH_MAX - 1 })?.producerEpoch, PRODUCER_EPOCH_MAX);
});

t('later offsets replace earlier ones of the same group and partition', () => {
  const twice = addOffsets(addOffsets(ongoing(), FIRST, { added: [offset(0, 5), offset(1, 6)], nowMs: 3 }), FIRST, {
    added: [offset(0, 9), offset(0, 1, 'other')],
    nowMs: 4,
  });
  assert.equal(twice.offsets, [offset(0, 9), offset(1, 6), offset(0, 1, 'other')]);
  assert.is(
    refusal(() => addOffsets(fresh, FIRST, { added: [], nowMs: 3 })),
    KafkaErrorCode.invalidTxnState,
  );
});

t('an idle id is forgotten after a week, one with an open transaction is not', () => {
  const week = 7 * 24 * 3_600_000;
  assert.not(isExpired(fresh, week));
  assert.ok(isExpired(fresh, week + 2));
  assert.not(isExpired(ongoing(), 2 * week));
  assert.not(isExpired(decide(ongoing(), FIRST, { isCommit: true, nowMs: 3 }), 2 * week));
});

t('any text can be a transactional id, and has a znode of its own', () => {
  const ids = ['a', '.', '..', '...', 'a/b', 'a%2Fb', 'ä b', '__proto__', '%2E'];
  const names = ids.map((id) => transactionalIdPath(id).split('/').at(-1) ?? '');
  assert.is(new Set(names).size, ids.length);
  assert.equal(names.map(transactionalIdOf), ids);
  assert.not(names.some((name) => name === '.' || name === '..'));
  assert.equal(['%', 'a b', '%61'].map(transactionalIdOf), [null, null, null]);
});

t('whatever clients ask for in whatever order, an identity has one user, and a decision stands', () => {
  const seeds = seedsToPlay(100);
  const outcomes = new Set(seeds.flatMap((seed) => [...new World(seed).run()]));
  if (seeds.length >= 100) assert.equal([...outcomes].sort(), ['aborted', 'committed', 'ongoing']);
});

/** Instances of a producer that overtake each other, while answers get lost and the coordinator restarts. */
class World {
  readonly #prng: Prng;
  #known: TransactionalProducer | null = null;
  #nowMs = 1;
  #drawn = 0;
  /** What each instance believes to be. */
  readonly #instances: (ProducerIdentity | null)[] = [null, null, null];
  readonly #given = new Map<string, number>();
  /** What a partition has to end with, from the decision on. */
  #decided: 'committed' | 'aborted' | null = null;
  #expectedOffsets = new Map<number, number>();
  readonly #outcomes = new Set<string>();

  constructor(seed: number) {
    this.#prng = new Prng(seed);
  }

  /** @returns the outcomes that partitions were told */
  run(): ReadonlySet<string> {
    for (let step = 0; step < 60; step += 1) {
      this.#nowMs += 1;
      try {
        this.#step(this.#prng.below(this.#instances.length));
      } catch (error) {
        if (!(error instanceof KafkaError)) throw error;
      }
      this.#check();
    }
    return this.#outcomes;
  }

  #step(instance: number): void {
    const draw = this.#prng.below(10);
    const self = this.#instances[instance] ?? null;
    if (draw < 2 || self === null) return this.#init(instance, this.#prng.chance(0.5) ? self : null);
    if (this.#known === null) return;
    const nowMs = this.#nowMs;
    if (draw < 4) {
      const wasOngoing = this.#known.state === 'Ongoing';
      this.#known = addPartitions(this.#known, self, { added: new Map([['t', [this.#prng.below(3)]]]), nowMs });
      if (!wasOngoing) this.#expectedOffsets = new Map();
    } else if (draw < 6) {
      const [partition, value] = [this.#prng.below(3), this.#prng.below(100)];
      this.#known = addOffsets(this.#known, self, { added: [offset(partition, value)], nowMs });
      this.#expectedOffsets.set(partition, value);
    } else if (draw < 8) {
      const isCommit = this.#prng.chance(0.6);
      const { offsets } = this.#known;
      const next = decide(this.#known, self, { isCommit, nowMs });
      if (next === this.#known) return;
      assert.equal(new Map(offsets.map((one) => [one.partition, one.offset])), this.#expectedOffsets);
      this.#known = next;
      this.#decided = isCommit ? 'committed' : 'aborted';
    } else if (draw === 8 && this.#known.state === 'Ongoing') {
      this.#abort(null);
    } else if (isPrepared(this.#known)) {
      this.#known = complete(this.#known);
      this.#decided = null;
    }
  }

  #init(instance: number, expected: ProducerIdentity | null): void {
    const plan = planInit(this.#known, expected);
    if (plan === 'abort') return this.#abort(expected);
    if (plan === 'begin') {
      this.#drawn += 1;
      const identity = nextIdentity(this.#known) ?? { producerId: this.#drawn, producerEpoch: 0 };
      this.#known = begin(identity, { expected, timeoutMs: 1, nowMs: this.#nowMs });
      const key = `${identity.producerId}/${identity.producerEpoch}`;
      assert.not(this.#given.has(key), `${key} was given out before`);
      this.#given.set(key, instance);
    }
    // The answer may be lost: then the instance asks again as what it was.
    if (this.#known !== null && this.#prng.chance(0.7)) {
      const { producerId, producerEpoch } = this.#known;
      assert.is(this.#given.get(`${producerId}/${producerEpoch}`), instance, 'two instances have one identity');
      this.#instances[instance] = { producerId, producerEpoch };
    }
  }

  #abort(previous: ProducerIdentity | null): void {
    if (this.#known === null) return;
    this.#known = fence(this.#known, { previous, nowMs: this.#nowMs });
    this.#decided = 'aborted';
  }

  #check(): void {
    const known = this.#known;
    if (known === null) return;
    assert.equal(parseTransactionalProducer('/x', encodeTransactionalProducer(known)), known);
    for (const partition of known.partitions.get('t') ?? []) {
      const outcome = outcomeIn(known, { ...known, topic: 't', partition });
      assert.is(outcome, this.#decided ?? 'ongoing');
      this.#outcomes.add(outcome);
    }
    assert.is(outcomeIn(known, { ...known, topic: 'other', partition: 0 }), 'aborted');
  }
}

t.run();
