/** What a handler's thread reads of a key through the main thread. keys/key-entries.ts has the data. */

import type { EntriesOptions, Entry } from '../../../../core/events/entries/entries.ts';
import type { EntryPage, StoredEntries } from '../../../../core/events/entries/stored-entries.ts';
import { RefusedError } from '../../../../core/events/results/failure.ts';
import type { KeyChange } from '../../../../core/events/state/key-record.ts';
import type { StateChange } from '../../../../core/events/state/set-state.ts';
import type { Entries, TaskStage } from '../../../../core/hooks/key-access.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { checkOptionNames } from '../../../../core/kit/option-names.ts';
import { listPages } from '../../../events/shared/list-pages.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { CallMain, MainCall, MainServices } from './main-calls.ts';

const GET_ENTRY: MainCall<{ key: string; name: string }, string | null> = { name: 'entries.get' };
const LIST_ENTRIES: MainCall<EntriesOptions & { key: string; limit: number }, EntryPage<string>> = {
  name: 'entries.list',
};
export const TASK_STAGE: MainCall<{ key: string; name: string }, TaskStage> = { name: 'stageOf' };
export const IS_IN_BACKOFF: MainCall<{ key: string; name: string }, boolean> = { name: 'isInBackoff' };
export const IS_TASK_UNCERTAIN: MainCall<{ key: string; name: string }, boolean | null> = { name: 'isTaskUncertain' };
export const TASKS_PAUSED: MainCall<null, boolean> = { name: 'areTasksPaused' };
/** Completes a `setState` that is large, or goes through a view. Null: `ifState` does not match. */
export const RESOLVE_CHANGE: MainCall<{ key: string; record: string | null; change: StateChange }, KeyChange | null> = {
  name: 'setState',
};

const SLOW_TO_PARSE_CHARS = 64 << 10;

export function entriesOf(key: string, callMain: CallMain, clock?: Clock): Entries {
  return {
    async get(name) {
      if (typeof name !== 'string') throw new TypeError(`expected a string as the name, found ${typeof name}`);
      return JSON.parse((await callMain(GET_ENTRY, { key, name })) ?? 'null') ?? undefined;
    },
    async list<Value>(options: EntriesOptions = {}) {
      checkOptionNames('entries.list', options, ['prefix', 'after', 'limit', 'reverse']);
      const reverse = options.reverse === true;
      const entries: Entry<Value>[] = [];
      const texts = listPages(async (page) => {
        if (entries.length > 0) await takeTurn(clock);
        return await callMain(LIST_ENTRIES, { ...page, after: page.after ?? undefined, key, reverse });
      }, options);
      for await (const { name, value } of texts) {
        if (value.length >= SLOW_TO_PARSE_CHARS) await takeTurn(clock);
        entries.push({ name, value: JSON.parse(value) });
      }
      return entries;
    },
  };
}

export const UNDECLARED_ENTRIES = entriesOf('', async () => {
  throw new RefusedError('the handler reads entries: declare entries: true in defineHandler');
});

/** The main thread's side of `entriesOf`. */
export function serveEntries(
  main: MainServices,
  read: <Result>(key: string, use: (entries: StoredEntries) => Result) => Result | Promise<Result>,
): void {
  main.serve(GET_ENTRY, ({ key, name }) => read(key, (entries) => entries.text(name)));
  main.serve(LIST_ENTRIES, ({ key, ...options }) => read(key, (entries) => entries.page(options)));
}
