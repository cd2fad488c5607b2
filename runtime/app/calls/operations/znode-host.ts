/**
 * Reads, writes and watches znodes for `get`, `set` and `watch`, in the process that has the ensemble's client. Other processes reach
 * it through the table of operations, so they need no session, and the access rules of reads and changes apply.
 *
 * It also keeps what readers have reported as invalid. Only they have the schemas.
 */

import { randomUUID } from 'node:crypto';
import type { Stat } from '../../../../core/ensemble/index.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import type { InvalidZnode, ZnodeSource } from '../../../../core/hooks/znode-definition.ts';
import type { ZnodeState } from '../../../client/watches/observe.ts';
import { isOfDeletedZnode, subjectOf, type ZnodeContent } from '../../../events/shared/values/kept-texts.ts';
import { describeInvalid } from '../../../events/shared/znode-values.ts';
import { map, type Observable } from '../../../kit/rxjs.ts';
import { shownZnodeData } from '../../config/live/old-history.ts';

/** Beyond this number, `status` no longer shows the oldest report. */
const REPORTS_MAX = 1000;
/** `status` must respond during an outage too. */
const CHECK_MS = 1000;

/** The tree: an ensemble's, or a test topology's. Its calls wait through outages and lost sessions. */
export interface ZnodeStore {
  /** Reflects every write that was committed before the call. */
  read(path: string, signal?: AbortSignal): Promise<ZnodeState>;
  /** Creates the znode and its parents if necessary. @returns false if the version does not match */
  write(write: ZnodeWrite, signal?: AbortSignal): Promise<boolean>;
  watch(path: string): Observable<ZnodeState>;
}

export interface ZnodeWrite {
  readonly path: string;
  readonly text: string;
  /** The expected version, or -1 if the znode must be missing. Default: any. */
  readonly version?: number | undefined;
  /** Whether a schema has accepted the text. */
  readonly isTyped?: boolean;
}

/** A znode's state as JSON. */
export interface SentZnode {
  /** In base64. */
  readonly data: string | null;
  /** Null if the znode is missing. */
  readonly stat: Stat | null;
  /** Identifies this runtime. When it changes, a reader knows that there was a takeover, and reports an invalid value again. */
  readonly server: string;
}

export class ZnodeHost implements ZnodeSource {
  readonly store: ZnodeStore;
  readonly log: PluginLog;
  readonly #server = randomUUID();
  readonly #reports = new Map<string, { readonly problem: string; readonly stat: Stat }>();

  constructor(store: ZnodeStore, log: PluginLog) {
    this.store = store;
    this.log = log;
  }

  read(path: string): Promise<ZnodeState> {
    return this.store.read(path);
  }

  async readJson(path: string, signal?: AbortSignal): Promise<SentZnode> {
    const state = await this.store.read(path, signal);
    return this.#toJson(state, await this.shownData(path, state));
  }

  watchJson(path: string): Observable<SentZnode> {
    // Readers fetch kept texts only when they need them.
    const shown = ({ data }: ZnodeState) => (data && subjectOf(path) === null ? shownZnodeData(path, data) : null);
    return this.store.watch(path).pipe(map((state) => this.#toJson(state, shown(state))));
  }

  /** A znode's data as the API may show it: without the secrets of configurations, and without copies of a deleted znode's values. */
  async shownData(path: string, { data, stat }: ZnodeContent): Promise<Buffer | null> {
    const subject = subjectOf(path);
    const isHidden = subject !== null && isOfDeletedZnode(stat, (await this.store.read(subject)).stat);
    return data === null || isHidden ? null : shownZnodeData(path, data);
  }

  /** Logs each version once, however many threads and processes read it. */
  async report({ path, version, problem }: Parameters<ZnodeSource['report']>[0]): Promise<void> {
    const { stat } = await this.store.read(path);
    const isCurrent = stat?.version === version;
    if (isCurrent && isSameWrite(this.#reports.get(path)?.stat, stat)) return;
    this.log.warn(describeInvalid({ path, problem }));
    if (!isCurrent) return;
    const [oldest] = this.#reports.keys();
    if (oldest !== undefined && this.#reports.size >= REPORTS_MAX) this.#reports.delete(oldest);
    this.#reports.set(path, { problem, stat });
  }

  /** The reported znodes that have not changed since. If the ensemble does not respond, all are listed. */
  async invalid(): Promise<readonly InvalidZnode[]> {
    const signal = AbortSignal.timeout(CHECK_MS);
    const checks = Array.from(this.#reports, async ([path, report]) => {
      const { stat } = await this.store.read(path, signal).catch(() => report);
      if (!isSameWrite(report.stat, stat) && this.#reports.get(path) === report) this.#reports.delete(path);
    });
    await Promise.all(checks);
    return Array.from(this.#reports, ([path, { problem }]) => ({ path, problem }));
  }

  #toJson({ stat }: ZnodeState, data: Buffer | null): SentZnode {
    return { data: data?.toString('base64') ?? null, stat, server: this.#server };
  }
}

function isSameWrite(one: Stat | undefined, other: Stat | null): boolean {
  return one !== undefined && one.mzxid === other?.mzxid;
}
