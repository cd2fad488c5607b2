/** Random sequences of what clients ask, good and bad, from a seed. */

import { CODECS, type Codec } from '../../../../core/events/batch-bytes/batch-header.ts';
import { type ApiName, apis } from '../../../../core/events/kafka/apis.ts';
import { Prng } from '../../../simulation/prng.ts';

/** Whose identity a request names: that of its producer, the one before, or one that nobody has. */
export type As = 'itself' | 'predecessor' | 'stranger';
/** Where, seen from what a partition has. */
export type LogPosition = 'start' | 'middle' | 'end' | 'beyond' | 'before';

export interface Partition {
  readonly topic: string;
  readonly partition: number;
}

export type Fault = 'checksum' | 'no key' | 'control' | 'count' | 'empty' | 'two' | 'future' | 'too large';

/** `version` is that of the request. Producers are numbered; the first two have transactional ids. */
export type Action = { readonly version: number } & (
  | { readonly do: 'initProducerId'; readonly producer: number; readonly as: As | null; readonly timeoutMs: number }
  | ({
      readonly do: 'produce';
      /** Null: not idempotent. */
      readonly producer: number | null;
      readonly as: As;
      readonly sequence: 'next' | 'again' | 'gap' | 'first';
      readonly isTransactional: boolean;
      readonly count: number;
      readonly codec: Codec;
      readonly acks: number;
      readonly fault: Fault | null;
    } & Partition)
  | ({
      readonly do: 'fetch';
      readonly from: LogPosition;
      readonly isCommitted: boolean;
      readonly bytesMax: number;
      readonly partitionBytesMax: number;
    } & Partition)
  | ({ readonly do: 'listOffsets'; readonly timestamp: number; readonly isCommitted: boolean } & Partition)
  | ({ readonly do: 'deleteRecords'; readonly before: LogPosition } & Partition)
  | { readonly do: 'addPartitionsToTxn'; readonly producer: number; readonly as: As; readonly to: readonly Partition[] }
  | { readonly do: 'addOffsetsToTxn'; readonly producer: number; readonly as: As; readonly group: string }
  | ({
      readonly do: 'txnOffsetCommit';
      readonly producer: number;
      readonly as: As;
      readonly group: string;
      readonly offset: number;
    } & Partition)
  | { readonly do: 'endTxn'; readonly producer: number; readonly as: As; readonly isCommit: boolean }
  | { readonly do: 'describeTransactions'; readonly producer: number }
  | ({
      readonly do: 'offsetCommit';
      readonly group: string;
      readonly offset: number;
      readonly metadataLength: number;
      readonly generation: 'none' | 'own' | 'old';
    } & Partition)
  | ({ readonly do: 'offsetFetch'; readonly group: string; readonly isStable: boolean } & Partition)
  | {
      readonly do: 'joinGroup';
      readonly group: string;
      readonly as: As;
      readonly sessionTimeoutMs: number;
      readonly type: string;
    }
  | {
      readonly do: 'syncGroup' | 'heartbeat';
      readonly group: string;
      readonly generation: 'own' | 'old';
      readonly as: As;
    }
  | { readonly do: 'leaveGroup'; readonly group: string; readonly as: As }
  | { readonly do: 'describeGroups'; readonly group: string }
);

export type ActionOf<What extends Action['do']> = Extract<Action, { readonly do: What }>;

export const TRANSACTIONAL_PRODUCERS = 2;
const PRODUCERS = 4;
/** The second one is compacted. */
export const TOPICS: Readonly<Record<string, number>> = { logs: 2, tables: 1 };
const GROUPS = ['readers', 'writers'];
/** By producer: the order in which several transactions of one group take effect is not Apache Kafka's here. */
const GROUPS_IN_TRANSACTIONS = ['copiers', 'movers'];
const FAULTS: readonly Fault[] = ['checksum', 'no key', 'control', 'count', 'empty', 'two', 'future', 'too large'];

export function makeActions(seed: number, length: number): readonly Action[] {
  const generator = new Generator(new Prng(seed));
  return Array.from({ length }, () => generator.action());
}

class Generator {
  readonly #prng: Prng;
  readonly #kinds: readonly (readonly [weight: number, make: () => Action])[];

  /** What comes next, before anything else. */
  #planned: Action[];

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#planned = Array.from({ length: PRODUCERS }, (_, producer) => ({
      ...this.#init(),
      producer,
      as: null,
      timeoutMs: 60_000,
    }));
    const producer = () => prng.below(TRANSACTIONAL_PRODUCERS);
    const group = () => prng.pick(GROUPS);
    this.#kinds = [
      [6, () => this.#init()],
      [25, () => this.#produce()],
      [12, () => this.#fetch()],
      [5, () => ({ do: 'listOffsets', ...this.#at('listOffsets', 1), ...this.#partition(), ...this.#time() })],
      [
        1,
        () => ({
          do: 'deleteRecords',
          ...this.#at('deleteRecords'),
          topic: 'logs',
          partition: 0,
          before: this.#place(),
        }),
      ],
      [10, () => this.#addPartitions()],
      [
        3,
        () => ({
          do: 'addOffsetsToTxn',
          ...this.#at('addOffsetsToTxn'),
          producer: producer(),
          as: this.#as(),
          group: group(),
        }),
      ],
      [5, () => this.#txnOffsetCommit()],
      [
        8,
        () => ({
          do: 'endTxn',
          ...this.#at('endTxn'),
          producer: producer(),
          as: this.#as(),
          isCommit: prng.chance(0.6),
        }),
      ],
      [2, () => ({ do: 'describeTransactions', ...this.#at('describeTransactions'), producer: producer() })],
      [5, () => this.#offsetCommit()],
      [
        6,
        () => ({
          do: 'offsetFetch',
          ...this.#at('offsetFetch', 1),
          ...this.#partition(),
          group: prng.pick([...GROUPS, ...GROUPS_IN_TRANSACTIONS]),
          isStable: prng.chance(0.5),
        }),
      ],
      [6, () => this.#join()],
      [4, () => this.#member('syncGroup')],
      [4, () => this.#member('heartbeat')],
      [2, () => ({ do: 'leaveGroup', ...this.#at('leaveGroup'), group: group(), as: this.#as() })],
      [2, () => ({ do: 'describeGroups', ...this.#at('describeGroups'), group: group() })],
    ];
  }

  action(): Action {
    if (this.#planned.length === 0 && this.#prng.chance(0.06)) this.#planned = this.#transaction();
    return this.#planned.shift() ?? this.#any();
  }

  /** Chance alone would hardly make a whole one. */
  #transaction(): Action[] {
    const prng = this.#prng;
    const as = 'itself';
    const producer = prng.below(TRANSACTIONAL_PRODUCERS);
    const group = groupOf(producer);
    const to = { topic: 'logs', partition: prng.below(TOPICS.logs ?? 1) };
    const written = Array.from({ length: prng.between(1, 3) }, () => this.#write(producer, to));
    const offset = prng.below(50);
    return [
      { do: 'addPartitionsToTxn', ...this.#at('addPartitionsToTxn'), producer, as, to: [to] },
      ...written,
      { do: 'addOffsetsToTxn', ...this.#at('addOffsetsToTxn'), producer, as, group },
      { do: 'txnOffsetCommit', ...this.#at('txnOffsetCommit'), ...to, producer, as, group, offset },
      { do: 'offsetFetch', ...this.#at('offsetFetch', 1), ...to, group, isStable: prng.chance(0.5) },
      {
        do: 'fetch',
        ...this.#at('fetch', 4),
        ...to,
        from: 'start',
        isCommitted: true,
        bytesMax: 1e6,
        partitionBytesMax: 1e6,
      },
      { do: 'endTxn', ...this.#at('endTxn'), producer, as, isCommit: prng.chance(0.6) },
      {
        do: 'fetch',
        ...this.#at('fetch', 4),
        ...to,
        from: 'start',
        isCommitted: true,
        bytesMax: 1e6,
        partitionBytesMax: 1e6,
      },
    ];
  }

  #any(): Action {
    let draw = this.#prng.unit() * this.#kinds.reduce((sum, [weight]) => sum + weight, 0);
    for (const [weight, make] of this.#kinds) {
      draw -= weight;
      if (draw < 0) return make();
    }
    return this.#produce();
  }

  /** @param lowest  of Kafka's; ours may go further down */
  #at(name: ApiName, lowest = 0): { version: number } {
    const api = apis[name];
    return { version: this.#prng.between(Math.max(api.lowest, lowest), api.highest) };
  }

  #as(): As {
    return this.#prng.chance(0.9) ? 'itself' : this.#prng.pick(['predecessor', 'stranger']);
  }

  #partition(): Partition {
    const topic = this.#prng.chance(0.8) ? 'logs' : 'tables';
    return { topic, partition: this.#prng.chance(0.04) ? 7 : this.#prng.below(TOPICS[topic] ?? 1) };
  }

  #place(): LogPosition {
    return this.#prng.pick(['start', 'start', 'middle', 'middle', 'middle', 'end', 'beyond', 'before']);
  }

  #time(): { timestamp: number; isCommitted: boolean } {
    return { timestamp: this.#prng.pick([-1, -2]), isCommitted: this.#prng.chance(0.5) };
  }

  #init(): ActionOf<'initProducerId'> {
    const prng = this.#prng;
    return {
      do: 'initProducerId',
      ...this.#at('initProducerId'),
      producer: prng.below(PRODUCERS),
      as: prng.chance(0.3) ? this.#as() : null,
      timeoutMs: prng.chance(0.05) ? prng.pick([0, -1, 900_001]) : 60_000,
    };
  }

  #produce(): Action {
    const prng = this.#prng;
    const producer = prng.chance(0.15) ? null : prng.below(PRODUCERS);
    const isUsual = prng.chance(0.85);
    const isTransactional = producer !== null && producer < TRANSACTIONAL_PRODUCERS;
    const at = this.#at('produce', 3);
    return {
      do: 'produce',
      ...at,
      ...this.#partition(),
      producer,
      as: this.#as(),
      // Of a transactional batch that it refused, Apache Kafka remembers the number.
      sequence: isUsual || isTransactional ? 'next' : prng.pick(['again', 'gap', 'first']),
      isTransactional,
      count: prng.between(1, 4),
      // No client sends zstd before version 7. Apache Kafka would refuse it, and we store it.
      codec: prng.pick(CODECS.filter((codec) => codec !== 'zstd' || at.version >= 7)),
      acks: isUsual || prng.chance(0.8) ? prng.pick([1, -1]) : 2,
      // Which of two faults is named is nobody's business.
      fault: isUsual && !isTransactional && prng.chance(0.2) ? prng.pick(FAULTS) : null,
    };
  }

  #fetch(): Action {
    const prng = this.#prng;
    const limits = [0, 1, 61, 150, 1000, 1_000_000, 1_000_000];
    return {
      do: 'fetch',
      ...this.#at('fetch', 4),
      ...this.#partition(),
      from: this.#place(),
      isCommitted: prng.chance(0.5),
      bytesMax: prng.pick(limits),
      partitionBytesMax: prng.pick(limits),
    };
  }

  /**
   * Something is written to each, because otherwise the offsets would part: Apache Kafka ends a transaction with a marker also where
   * nothing was written.
   */
  #addPartitions(): Action {
    const prng = this.#prng;
    const producer = prng.below(TRANSACTIONAL_PRODUCERS);
    const to = Array.from({ length: prng.between(1, 2) }, () => this.#partition());
    this.#planned = to.map((partition) => this.#write(producer, partition));
    return { do: 'addPartitionsToTxn', ...this.#at('addPartitionsToTxn'), producer, as: this.#as(), to };
  }

  /** As a producer does it in a transaction. */
  #write(producer: number, { topic, partition }: Partition): Action {
    return {
      do: 'produce',
      ...this.#at('produce', 3),
      topic,
      partition,
      producer,
      as: 'itself',
      sequence: 'next',
      isTransactional: true,
      count: this.#prng.between(1, 3),
      codec: 'none',
      acks: -1,
      fault: null,
    };
  }

  /** Behind AddOffsetsToTxn, as clients do it: Apache Kafka insists on that, for its own sake. */
  #txnOffsetCommit(): Action {
    const prng = this.#prng;
    const producer = prng.below(TRANSACTIONAL_PRODUCERS);
    const group = groupOf(producer);
    const what = { producer, as: this.#as(), ...this.#partition(), group, offset: prng.below(50) };
    this.#planned = [{ do: 'txnOffsetCommit', ...this.#at('txnOffsetCommit'), ...what }];
    return { do: 'addOffsetsToTxn', ...this.#at('addOffsetsToTxn'), producer, as: 'itself', group };
  }

  #offsetCommit(): Action {
    const prng = this.#prng;
    return {
      do: 'offsetCommit',
      ...this.#at('offsetCommit', 2),
      topic: 'logs',
      partition: prng.below(2),
      group: prng.pick(GROUPS),
      offset: prng.below(50),
      metadataLength: prng.pick([0, 3, 4096, 4097]),
      generation: prng.pick(['none', 'own', 'own', 'old']),
    };
  }

  #join(): Action {
    const prng = this.#prng;
    return {
      do: 'joinGroup',
      ...this.#at('joinGroup'),
      group: prng.pick(GROUPS),
      as: prng.chance(0.95) ? 'itself' : 'stranger',
      sessionTimeoutMs: prng.chance(0.05) ? prng.pick([0, 5999, 1_800_001]) : 60_000,
      type: prng.chance(0.95) ? 'consumer' : 'other',
    };
  }

  #member(what: 'syncGroup' | 'heartbeat'): Action {
    const prng = this.#prng;
    const generation = prng.chance(0.9) ? 'own' : 'old';
    return { do: what, ...this.#at(what), group: prng.pick(GROUPS), generation, as: this.#as() };
  }
}

function groupOf(producer: number): string {
  return GROUPS_IN_TRANSACTIONS[producer] ?? '';
}
