/**
 * Stands on the app's thread for a partition's table, which a worker thread has (E660). It has no entries: only the table's summary, its
 * limits of time, and the changes of its last batch. What restores, commits and checkpoints do to it, it passes on in the same order.
 */

import { READ_ENTRY } from '../../../core/events/backfill/read-record.ts';
import type { ChangedTable } from '../../../core/events/operators/joined-changes.ts';
import { type EntryPage, type EntryPlace, PartitionState } from '../../../core/events/operators/partition-state.ts';
import { FEEDERS_ENTRY, type LoggedChange, STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import { StateFullError, StateTable } from '../../../core/events/operators/state-table.ts';
import { NEW_STORE } from '../../../core/events/state/store-trust.ts';
import { StoreDamageError, StoreReadError } from '../../../core/events/store/ordered-store.ts';
import { invariant } from '../../../core/kit/assert.ts';
import type { LoadedCopy, LogPlace } from '../tables/partition-copy.ts';
import type { CopyPlan } from '../tables/table-host.ts';
import type { CopyHealth, CopyNews, TableSummary, WorkDone } from './protocol.ts';
import { receiveChanges } from './sent-output.ts';
import type { Session } from './session.ts';

const FAILURES = { full: StateFullError, read: StoreReadError, damage: StoreDamageError };

let lastId = 0;

export class RemoteTable extends StateTable {
  summary: TableSummary = {
    size: 0,
    bytes: 0,
    changedBytes: 0,
    parts: [],
    outlook: null,
    feeders: undefined,
    stepList: undefined,
    readRecord: undefined,
  };

  override get size(): number {
    return this.summary.size;
  }

  override get bytes(): number {
    return this.summary.bytes;
  }

  override get changedBytes(): number {
    return this.summary.changedBytes;
  }

  override get(key: string): unknown {
    invariant(key === FEEDERS_ENTRY, "E660: only its own thread reads a table's entries");
    return this.summary.feeders;
  }

  override peek(key: string): unknown {
    if (key === READ_ENTRY) return this.summary.readRecord;
    return key === STEP_LIST_ENTRY ? this.summary.stepList : this.get(key);
  }
}

export class RemoteState extends PartitionState {
  readonly id = ++lastId;
  override readonly tables: readonly RemoteTable[];
  /** The first one. It has the failure of all. */
  readonly table: RemoteTable;
  readonly session: Session;
  health: CopyHealth = { problem: null, hasUnsaved: false, failure: null };
  /** Where the page begins that the next batch brings along. */
  wantedPage: EntryPlace | null = null;
  #last: (Pick<WorkDone<unknown>, 'changes' | 'page'> & { readonly from: EntryPlace | null }) | null = null;
  #restored: LoggedChange[] = [];

  readonly #names: readonly string[];

  /** @param names  of its tables, in the change log */
  constructor(partition: number, names: readonly string[], session: Session) {
    super(partition, []);
    this.#names = names;
    this.tables = names.map(() => new RemoteTable());
    this.table = this.tables[0] as RemoteTable;
    this.session = session;
  }

  override get failure(): Error | null {
    return this.session.lost ?? this.table.failure;
  }

  onNews({ problem, hasUnsaved, failure, summaries }: CopyHealth & Partial<CopyNews>): void {
    this.health = { problem, hasUnsaved, failure };
    this.table.failure = failure && new FAILURES[failure.kind](failure.message);
    for (const [at, table] of this.tables.entries()) table.summary = summaries?.[at] ?? table.summary;
  }

  onWork({ changes, page }: WorkDone<unknown>, from: EntryPlace | null): void {
    this.#last = { changes, page, from };
  }

  override changedTables(): readonly ChangedTable[] {
    const { partition } = this;
    return (this.#last?.changes ?? [])
      .map((sent, at) => ({ partition, operator: this.#names[at] ?? '', changes: receiveChanges(sent) }))
      .filter(({ changes }) => changes.length > 0);
  }

  override pageFrom(from: EntryPlace, max: number): EntryPage | null {
    const page = this.#last?.from === from ? this.#last.page : null;
    const fits = page !== null && page.entries.length <= max;
    this.wantedPage = fits ? page.next : from;
    return fits ? page : null;
  }

  override seal(): void {
    this.#last = null;
    this.session.link.tell('settle', this.id, 'seal');
  }

  override commit(): void {
    this.session.link.tell('settle', this.id, 'commit');
  }

  override rollback(): void {
    this.session.link.tell('settle', this.id, 'rollback');
  }

  override restore(change: LoggedChange): void {
    this.#restored.push(change);
  }

  /** Call it before the position moves, or a save could claim changes that the table lacks. */
  sendRestored(): void {
    if (this.#restored.length > 0) this.session.link.tell('restore', this.id, this.#restored.splice(0));
  }
}

export class RemoteCopy implements LoadedCopy {
  readonly state: RemoteState;
  reached: LoadedCopy['reached'] = NEW_STORE;
  firstOffset = 0;
  mayLackCommit = false;
  hasStore = false;
  readonly #link: Session['link'];
  readonly #onClosed: () => void;

  constructor(state: RemoteState, onClosed: () => void) {
    this.state = state;
    this.#link = state.session.link;
    this.#onClosed = onClosed;
  }

  async open(wanted: CopyPlan, place: LogPlace): Promise<this> {
    const { partition, repair, reason, removed } = wanted;
    const opened = await this.#follow(
      this.#link.ask('open', this.state.id, { partition, repair, reason, removed }, place),
    );
    if (opened === null) return this;
    Object.assign(wanted, opened.plan);
    this.reached = opened.reached;
    this.hasStore = opened.hasStore;
    return this;
  }

  openEmpty(): this {
    this.#link.tell('openEmpty', this.state.id, this.state.partition);
    return this;
  }

  get logPartition(): number {
    return this.reached?.home ?? 0;
  }

  get failure(): Error | null {
    return this.state.failure;
  }

  get problem(): string | null {
    return this.state.health.problem;
  }

  get hasUnsaved(): boolean {
    return this.state.health.hasUnsaved;
  }

  onCommitted(id: string): void {
    this.reached &&= { ...this.reached, unreadId: id };
    this.state.sendRestored();
    this.#link.tell('onCommitted', this.state.id, id);
  }

  moveTo(position: LoadedCopy['reached']): void {
    this.reached = position;
    this.state.sendRestored();
    this.#link.tell('moveTo', this.state.id, position);
  }

  forget(): void {
    if (this.state.table.failure instanceof StateFullError) this.state.table.failure = null;
    this.#link.tell('forgetFull', this.state.id);
  }

  async catchUp(): Promise<void> {
    await this.#follow(this.#link.ask('catchUp', this.state.id));
  }

  async summarize(): Promise<void> {
    await this.#follow(this.#link.ask('summarize', this.state.id));
  }

  async save(): Promise<void> {
    await this.#follow(this.#link.ask('write', this.state.id, 'save'));
  }

  /** It also rejects if the thread has ended, because the bytes may still be there. */
  async purge(): Promise<void> {
    this.state.onNews(await this.#link.ask('write', this.state.id, 'purge'));
  }

  async close(): Promise<void> {
    await this.#link.ask('close', this.state.id).catch(() => {}); // it has ended with its thread
    this.#onClosed();
  }

  async #follow<News extends CopyHealth>(reply: Promise<News>): Promise<News | null> {
    const news = await this.state.session.unlessLost(reply);
    if (news !== null) this.state.onNews(news);
    return news;
  }
}
