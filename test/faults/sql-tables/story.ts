/**
 * A seeded story of SQL tables, and the plain model that every table, summary and live result has to equal after each move. The model
 * shares no code with the product. A site adds its own trouble, and each story has each move once, in a drawn order.
 */

import { Kafka, logLevel, Partitioners } from 'kafkajs';
import type { App } from 'threadkeeper';
import { Prng } from '../../simulation/prng.ts';
import { eventually } from '../../support/eventually.ts';
import { assert } from '../../support/suite.ts';
import { filesWith, watch } from '../../support/table-apps.ts';

export type Caller = Pick<App, 'publish' | 'query' | 'query$' | 'erase' | 'read' | 'catchUp'>;
type Item = { readonly group: string | null; readonly a: unknown; readonly b: unknown };
type Move = () => Promise<unknown>;

export interface Site {
  /** Each process that can be asked. The first one keeps its live query for the whole story. */
  callers(): readonly [Caller, ...Caller[]];
  readonly brokers: string;
  /** The folder that must have no bytes of a key once its erase has resolved. */
  readonly erasedFrom: string;
  define(tables: Tables): Promise<void>;
  readonly moves: Readonly<Record<string, (story: Story) => Promise<unknown>>>;
}

export type Tables = ReturnType<typeof tablesOf>;
const KEYS = 40;
const LIVE = `select "group", count, n, n_count from groups order by 1`;
/** Each gets the same events. `items` grows, `recent` has a retention, and `compacted` is compacted. */
const TOPICS = ['items', 'recent', 'compacted'] as const;

export function tablesOf(field: 'a' | 'b') {
  const columns = {
    group: 'text',
    n: { type: 'integer', of: field },
    twice: { type: 'integer', as: '2 * n' },
  } as const;
  return {
    items: { rows: 'latest', columns, indexes: [['n']], summaries: { groups: { by: ['group'], sum: ['n'] } } },
    kept: { from: 'copy', columns },
    newest: { from: 'compacted', rows: 'latest', columns },
    recent: { rows: 'all', columns, summaries: { recent_total: {} } },
    compacted: { rows: 'all', columns },
  } as const;
}

export class Story {
  readonly random: Prng;
  /** What `items` and `compacted` have for each key. */
  items = new Map<string, Item>();
  #field: 'a' | 'b' = 'a';
  readonly #site: Site;
  readonly #played: string[] = [];
  #erases = 0;

  constructor(seed: number, site: Site) {
    this.random = new Prng(seed);
    this.#site = site;
    this.#played.push(`seed ${seed}`);
  }

  async play(): Promise<void> {
    const own: Record<string, Move> = {
      abort: () => this.#abort(),
      erase: () => this.erase(),
      define: () => this.#define(),
    };
    const all = [
      ...Object.entries(own),
      ...Object.entries(this.#site.moves).map(([name, move]) => [name, () => move(this)] as const),
    ];
    const live = watch(this.#site.callers()[0].query$(LIVE));
    for (const [name, move] of all
      .map((one) => [this.random.unit(), one] as const)
      .sort(([a], [b]) => a - b)
      .map(([, one]) => one)) {
      this.#played.push(name);
      try {
        await this.write();
        await move();
        await this.#check();
        await eventually(() => live.end ?? same(live.results.at(-1)?.map(Object.values), this.#groups()), {
          withinMs: 60_000,
        });
        assert.is(live.end, null);
      } catch (cause) {
        throw new Error(`after ${this.#played.join(', ')}: ${cause}`, { cause });
      }
    }
  }

  /** Corrections, deletions, and values that don't fit. */
  async write(): Promise<void> {
    const { random } = this;
    const number = () =>
      [random.between(-50, 50), String(random.below(9)), null, 'many', 1.5][Math.max(0, random.below(9) - 4)];
    const item = (): Item => ({ group: random.chance(0.2) ? null : `g${random.below(4)}`, a: number(), b: number() });
    const changes = Array.from({ length: random.between(20, 60) }, () => ({
      type: 'item',
      partitionkey: `k${random.below(KEYS)}`,
      data: random.chance(0.25) ? [null, undefined][random.below(2)] : item(),
    }));
    for (const topic of TOPICS) await this.#caller().publish(topic, changes);
    for (const { partitionkey, data } of changes) {
      if (data == null) this.items.delete(partitionkey);
      else this.items.set(partitionkey, data);
    }
  }

  async erase(): Promise<void> {
    this.#erases += 1;
    const [secret, known] = [`secret-${this.#erases}`, `k${this.random.below(KEYS)}`];
    for (const topic of TOPICS)
      await this.#caller().publish(topic, { type: 'item', partitionkey: secret, data: { group: secret } });
    for (const caller of this.#site.callers())
      await caller.query('select count(*) from items, recent, compacted limit 1');
    await this.#site.callers().at(-1)?.erase([secret, known]);
    this.items.delete(known);
    assert.equal(filesWith(this.#site.erasedFrom, secret), []);
  }

  async #define(): Promise<void> {
    this.#field = this.#field === 'a' ? 'b' : 'a';
    await this.#site.define(tablesOf(this.#field));
  }

  /** A Kafka client aborts one transaction, and commits the next. */
  async #abort(): Promise<void> {
    const kafka = new Kafka({ brokers: [this.#site.brokers], logLevel: logLevel.NOTHING, retry: { retries: 20 } });
    const producer = kafka.producer({
      transactionalId: 'story',
      maxInFlightRequests: 1,
      createPartitioner: Partitioners.DefaultPartitioner,
    });
    await producer.connect();
    for (const [key, end] of [
      ['k1', 'abort'],
      ['k2', 'commit'],
    ] as const) {
      const [transaction, item] = [await producer.transaction(), { group: end, a: 1, b: 2 }];
      for (const topic of TOPICS) await transaction.send({ topic, messages: [{ key, value: JSON.stringify(item) }] });
      await transaction[end]();
      if (end === 'commit') this.items.set(key, item);
    }
    await producer.disconnect();
  }

  async #check(): Promise<void> {
    const wanted = [...this.items]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, item]) => [key, ...this.#cellsOf(item)]);
    for (const caller of this.#site.callers()) {
      const cells = async (sql: string) => (await caller.query(sql)).map(Object.values);
      const rowsOf = (table: string) => cells(`select key, "group", n, twice, invalid from ${table} order by key`);
      assert.equal(await rowsOf('items'), wanted, 'items');
      assert.equal(await rowsOf('newest'), wanted, 'newest');
      assert.equal(await cells(LIVE), this.#groups(), 'groups');
      await caller.catchUp('copy');
      assert.equal(await rowsOf('kept'), wanted, 'kept');
      // The log removes events at any moment, also between our two reads.
      const hasStoredEvents = async (topic: string): Promise<boolean> => {
        const stored = (await Array.fromAsync(caller.read(topic))).map(({ id, data }) => [
          id,
          ...this.#cellsOf(data as Item),
        ]);
        const rows = await cells(`select id, "group", n, twice, invalid from ${topic}`);
        const [[total] = []] =
          topic === 'recent' ? await cells('select total(count) from recent_total') : [[stored.length]];
        return same(rows.map(String).sort(), stored.map(String).sort()) && total === stored.length;
      };
      for (const topic of ['recent', 'compacted'])
        await eventually(() => hasStoredEvents(topic), { withinMs: 60_000, everyMs: 300 });
    }
  }

  #cellsOf(item: Item | null | undefined): [string | null, number | null, number | null, string | null] {
    const value = item?.[this.#field] ?? null;
    const n = value !== null && Number.isInteger(Number(value)) ? Number(value) : null;
    return [item?.group ?? null, n, n === null ? null : 2 * n, value !== null && n === null ? 'n' : null];
  }

  #groups(): unknown[][] {
    const groups = Map.groupBy(
      Array.from(this.items.values(), (item) => this.#cellsOf(item)),
      ([group]) => group,
    );
    return [...groups]
      .sort(([a], [b]) => ((a ?? '') < (b ?? '') ? -1 : 1))
      .map(([group, rows]) => {
        const numbers = rows.flatMap(([, n]) => n ?? []);
        return [group, rows.length, numbers.length === 0 ? null : numbers.reduce((sum, n) => sum + n), numbers.length];
      });
  }

  #caller(): Caller {
    const callers = this.#site.callers();
    return callers[this.random.below(callers.length)] ?? callers[0];
  }
}

function same(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}
