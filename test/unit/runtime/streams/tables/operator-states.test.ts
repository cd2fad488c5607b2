/**
 * The tables of operators, with a cache of a few entries and real files, beside plain maps (E32, E570, E571). The change log is a list,
 * which is compacted, loses its end, and gets changes from others while no process runs.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import type { PartitionState } from '../../../../../core/events/operators/partition-state.ts';
import { readStateEvent, stateEvent } from '../../../../../core/events/operators/state-log.ts';
import type { StateTable } from '../../../../../core/events/operators/state-table.ts';
import { StoreDamageError } from '../../../../../core/events/store/ordered-store.ts';
import type { ScanStart } from '../../../../../core/hooks/steps.ts';
import { STORE_FILE } from '../../../../../runtime/events/store/sqlite-engine.ts';
import { nodeFileSystem } from '../../../../../runtime/kit/files/file-system.ts';
import { completeSubscription } from '../../../../../runtime/pipelines/base/plugins/complete-propagator.ts';
import { OperatorStates, type StagedTables } from '../../../../../runtime/streams/tables/operator-states.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { HARMS, harmFile } from '../../../../support/file-damage.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const t = suite('runtime/pipelines/operator-states', { timeoutMs: 300_000 });
const PARTITIONS = [0, 1];
const OPERATORS = ['one', 'one#2'];
/** By code points, the emoji would sort after U+FF5E. */
const STARTS = ['a', 'a\0', 'b', '\u{1f600}', '\uff5e', '\ud800'];
const END = '\uffff';

/** By partition, operator and key: the value as JSON. */
type Model = ReadonlyMap<string, string>;
const nameOf = (partition: number, operator: string, key: string): string => `${partition} ${operator} ${key}`;

t.before(() => {
  process.env.TK_TEST_OPERATOR_CACHE_BYTES = '1500';
});
t.after(() => void delete process.env.TK_TEST_OPERATOR_CACHE_BYTES);

class Play {
  readonly seen = new Set<string>();
  readonly #chance: () => number;
  readonly #directory: string;
  #log: { readonly offset: number; readonly event: CloudEvent }[] = [];
  #end = 0;
  #compactedTo = 0;
  #model = new Map<string, string>();
  #staged: { readonly tables: StagedTables; readonly events: readonly CloudEvent[] }[] = [];
  #timer: (() => void) | null = null;
  #states: OperatorStates;

  constructor(seed: number, directory: string) {
    this.#chance = seededChance(seed);
    this.#directory = directory;
    this.#states = this.#start();
  }

  #below(count: number): number {
    return Math.floor(this.#chance() * count);
  }

  #key(): string {
    return `${STARTS[this.#below(STARTS.length)]}${this.#below(8)}`;
  }

  #start(): OperatorStates {
    const assignments = new Map(PARTITIONS.map((partition) => [partition, 1]));
    const topic = { name: 'p.state', hasOffsets: true, own: { current: null }, scanChanges: this.#scan.bind(this) };
    const onLine = (text: string): void =>
      void this.seen.add(/cannot be used: (record|the topic|records)|$/.exec(text)?.[1] ?? '');
    return new OperatorStates({
      operators: OPERATORS,
      stateful: OPERATORS,
      guardsValues: true,
      subscription: completeSubscription(unchecked({ assignments: () => assignments })),
      isLoaded: () => true,
      store: unchecked({ topic, mirror: {}, place: { pipeline: 'p', directory: this.#directory } }),
      seams: {
        clock: unchecked({ isVirtual: true, now: () => 1, elapsedMs: () => 0, wait: () => nextTurn() }),
        random: this.#chance,
        log: { info: onLine, warn: onLine },
        startTimer: (_, onTime) => {
          this.#timer = onTime;
          return () => (this.#timer = null);
        },
      },
    });
  }

  async *#scan({ offset }: ScanStart) {
    const end = this.#end;
    for (let from = offset < 0 ? Math.max(0, end + offset) : offset; from < end; from += 40) {
      const next = Math.min(end, from + 40);
      // A table keeps the values that it restores, and an operator changes them in place.
      const events = structuredClone(this.#log.filter((one) => one.offset >= from && one.offset < next));
      yield { events, next, end, isGapless: events.length === next - from };
    }
  }

  #append(events: readonly CloudEvent[]): void {
    for (const event of events) this.#log.push({ offset: this.#end++, event: JSON.parse(JSON.stringify(event)) });
  }

  #committed(): Map<string, string> {
    const model = new Map<string, string>();
    for (const { partition, operator, key, value } of this.#log.flatMap(({ event }) => readStateEvent(event) ?? [])) {
      if (value === undefined) model.delete(nameOf(partition, operator, key));
      else model.set(nameOf(partition, operator, key), JSON.stringify(value));
    }
    return model;
  }

  async step(): Promise<void> {
    const choice = this.#below(40);
    if (choice < 20) await this.#batch();
    else if (choice < 30) this.#commit();
    else if (choice < 32) this.#refuse();
    else if (choice < 37) await this.#save();
    else await this.#restart();
  }

  async #batch(): Promise<void> {
    // A restore waits for the commits that are on their way.
    const commitLater = setInterval(() => this.#commit(), 0);
    const states = [...(await this.#states.of([])).values()];
    clearInterval(commitLater);
    for (let events = this.#below(12); events > 0; events -= 1) {
      const state = states[this.#below(states.length)] as PartitionState;
      const [undo, before] = [state.savepoint(), new Map(this.#model)];
      try {
        for (let calls = 1 + this.#below(4); calls > 0; calls -= 1) this.#call(state, this.#below(OPERATORS.length));
      } catch (error) {
        if (state.failure === null) throw error;
        this.seen.add('a failed read');
      }
      if (state.failure === null && this.#below(5) > 0) continue;
      undo();
      this.#model = before;
    }
    const changes = this.#states.changesOf(states);
    const events =
      changes.log?.recordsOf([changes]).build({ source: '/test', time: '2027-01-01T00:00:00Z' }).events() ?? [];
    this.#staged.push({ tables: this.#states.stage(states, changes), events });
  }

  #call(state: PartitionState, at: number): void {
    const table = state.tables[at] as StateTable;
    const prefix = nameOf(state.partition, OPERATORS[at] ?? '', '');
    const [key, below, max] = [this.#key(), this.#below(3) === 0 ? END : this.#key(), 1 + this.#below(9)];
    const entries = (to: string) => entriesOf(this.#model, prefix, key, to);
    const put = (value: unknown): void => {
      table.put(key, value);
      this.#model.set(prefix + key, JSON.stringify(value));
    };
    const choice = this.#below(10);
    if (choice < 3) put({ list: [this.#below(100)] });
    else if (choice < 5) {
      const value = table.get(key) as { list: number[] } | undefined;
      assert.is(JSON.stringify(value), this.#model.get(prefix + key));
      if (value?.list.push(max)) put(value);
    } else if (choice === 5) {
      for (const [name] of table.range(key, below, 2)) table.delete(name);
      for (const [name] of entries(below).slice(0, 2)) this.#model.delete(prefix + name);
    } else if (choice === 6) assert.equal(table.range(key, below, max), entries(below).slice(0, max));
    else if (choice === 7) assert.is(table.countRange(key, below), entries(below).length);
    else if (choice === 8) assert.is(table.size, entriesOf(this.#model, prefix, '', END).length);
    else {
      const page = table.names(key, max).map((name) => [name, table.peek(name)]);
      assert.equal(page, entries(END).slice(0, max));
    }
  }

  #commit(): void {
    const oldest = this.#staged.shift();
    this.#append(oldest?.events ?? []);
    oldest?.tables.committed();
  }

  #refuse(): void {
    for (const { tables } of this.#staged.splice(0)) tables.aborted(this.#below(4) === 0 ? 'fenced' : 'refused');
    this.#model = this.#committed();
  }

  /** The save continues beside the next steps. */
  async #save(): Promise<void> {
    const onTime = this.#timer;
    this.#timer = null;
    onTime?.();
    for (let turns = this.#below(6); turns > 0; turns -= 1) await nextTurn();
  }

  async #restart(): Promise<void> {
    const isKill = this.#below(2) === 0;
    // A process that dies may have written a commit without knowing it.
    if (isKill) this.#append(this.#staged.shift()?.events ?? []);
    else while (this.#staged.length > 0) this.#commit();
    this.#staged = [];
    await this.#states.close({ saves: !isKill });
    const choice = this.#below(8);
    if (choice < 2) this.#damage();
    else if (choice === 2) this.#loseEnd();
    else if (choice < 5) this.#deleteElsewhere({ compacts: choice === 4 });
    this.#model = this.#committed();
    this.#states = this.#start();
  }

  #damage(): void {
    const path = join(this.#directory, `p@0${this.#below(PARTITIONS.length)}`, STORE_FILE);
    const harm = HARMS[this.#below(HARMS.length)] ?? 'flip';
    if (existsSync(path))
      harmFile(nodeFileSystem, path, { harm, prng: unchecked({ below: (n: number) => this.#below(n) }) });
  }

  /**
   * Later events take the same offsets. It keeps what a compaction has relied on: without the records that have replaced the removed ones,
   * the log would describe a state that has never existed.
   */
  #loseEnd(): void {
    this.#end = Math.max(this.#compactedTo, this.#end - this.#below(30));
    this.#log = this.#log.filter(({ offset }) => offset < this.#end);
  }

  #deleteElsewhere({ compacts }: { readonly compacts: boolean }): void {
    const changes = this.#log.flatMap(({ event }) => readStateEvent(event) ?? []).filter(() => this.#below(20) === 0);
    this.#append(changes.map((one) => unchecked(stateEvent({ ...one, value: undefined }, `other-${this.#chance()}`))));
    if (!compacts) return;
    this.#compactedTo = this.#end;
    const last = new Map(this.#log.map((one) => [one.event.partitionkey, one]));
    this.#log = this.#log.filter((one) => last.get(one.event.partitionkey) === one && one.event.data !== undefined);
  }

  /** A member whose response was lost may be fenced before it learns that its commit is stored. */
  async fenceStoredCommit(): Promise<void> {
    await this.#batch();
    this.#commit();
    await this.#batch();
    for (const { tables, events } of this.#staged.splice(0)) {
      this.#append(events);
      tables.aborted('fenced');
    }
    await this.#states.close({ saves: true });
    this.#states = this.#start();
    for (const { partition, tables } of (await this.#states.of([])).values())
      for (const [at, table] of tables.entries())
        assert.equal(table.range('', END), entriesOf(this.#model, nameOf(partition, OPERATORS[at] ?? '', ''), '', END));
  }

  /** A growth reads the tables of all partitions, also those of other members. After a failure, it loads them again. */
  async meetDamageInGrowth(partition: number): Promise<void> {
    const [table] = (await this.#states.all([partition])).get(partition)?.tables ?? [];
    assert.ok(table);
    table.failure = new StoreDamageError('record 1 is missing');
    this.#states.reload();
    await this.#states.all([partition]);
  }

  close(): Promise<void> {
    return this.#states.close({ saves: false });
  }
}

function entriesOf(model: Model, prefix: string, from: string, below: string): (readonly [string, unknown])[] {
  const names = [...model.keys()].filter((name) => name >= prefix + from && name < prefix + below).sort();
  return names.map((name) => [name.slice(prefix.length), JSON.parse(model.get(name) ?? '')]);
}

t('tables with a tiny cache equal plain maps, through undos, ranges, kills and damaged copies', async () => {
  const seen = new Set<string>();
  for (const seed of seedsToPlay(4)) {
    const directory = makeTemporaryDirectory('operator-states');
    const play = new Play(seed, directory.path);
    try {
      for (let step = 0; step < 400; step += 1) await play.step();
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.stack : error}`, { cause: error });
    } finally {
      await play.close();
      directory.remove();
    }
    for (const one of play.seen) seen.add(one);
  }
  if (process.env.SEED === undefined) assert.ok(seen.has('the topic') && seen.has('record'), [...seen].join());
});

t('a copy does not skip a commit that was stored, although its member was fenced', async () => {
  const directory = makeTemporaryDirectory('operator-states');
  const play = new Play(1, directory.path);
  try {
    for (let round = 0; round < 3; round += 1) await play.fenceStoredCommit();
  } finally {
    await play.close();
    directory.remove();
  }
});

for (const [whose, partition] of Object.entries({ 'its own': 0, "another member's": PARTITIONS.length }))
  t(`a growth that finds the copy of ${whose} partition damaged has it rebuilt`, async () => {
    const directory = makeTemporaryDirectory('operator-states');
    const play = new Play(1, directory.path);
    try {
      await play.meetDamageInGrowth(partition);
      assert.ok(play.seen.has('record'));
    } finally {
      await play.close();
      directory.remove();
    }
  });

t.run();
