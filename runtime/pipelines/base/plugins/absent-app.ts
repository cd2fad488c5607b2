/**
 * A plugin's `app` where no pipelines run: on a pool thread, in `config lint`, or in a guest that checks its plugins. `apply` runs
 * there too, and must neither fail nor do its work a second time. So the observables emit nothing.
 */

// Every pool thread loads this file, so it leaves out the rest of kit/rxjs.ts.
import { Observable } from 'rxjs/internal/Observable';
import type { PluginApp } from '../../../../core/hooks/define.ts';

type RefusedCall = () => Promise<never>;

const RESULTS = {
  promise: (call: RefusedCall) => call(),
  observable: () => new Observable<never>(),
  list: (call: RefusedCall) => ({ [Symbol.asyncIterator]: () => ({ next: call }) }),
  response: (call: RefusedCall) => new Response(new ReadableStream({ pull: call })),
  route: (call: RefusedCall) => call,
};

/** An app's methods, by what they return. `runsOf` also calls the internal ones. A test compares the list with a real app. */
const METHODS: Readonly<Record<keyof typeof RESULTS, string>> = {
  promise: `publish request status statusOf deadLetters pause resume redrive cancel catchUp stateOf countStates setState timeline
    historyOf erase reprocess advanceTime get set lock consumer client peek peekUntil peekRuns peekRunCounts peekAbsent peekAbsentKey pauseAbsent
    commandRun commandRuns removeRuns backfill query`,
  observable: 'events consume stateOf$ states$ query$ stream watch leader members peek$ peekChanges$',
  list: 'states tasks entries read',
  response: 'streamResponse',
  route: 'page',
};

/** @param call  gives the outcome of each call */
export function absentApp(call: (method: string) => Promise<never>): PluginApp {
  const methods = Object.entries(RESULTS).flatMap(([kind, resultOf]) =>
    METHODS[kind as keyof typeof RESULTS].split(/\s+/).map((name) => [name, () => resultOf(() => call(name))]),
  );
  return Object.fromEntries(methods);
}
