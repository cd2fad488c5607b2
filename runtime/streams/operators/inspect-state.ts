/**
 * What the operators of a pipeline hold for one key, in the partitions of this process. It changes nothing, and stops no batch, so it may
 * show a change whose commit is still on its way.
 *
 * An operator may group by another part than the event's key, so each partition is asked. A built-in one reads only the key's entries. For
 * a user's, the names are searched page by page.
 */

import type { StateTable } from '../../../core/events/operators/state-table.ts';
import type { InspectedItem, Operator } from '../../../core/hooks/operator.ts';
import type { OperatorLink } from '../../../core/hooks/operator-host.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import type { OperatorStates } from '../tables/operator-states.ts';
import type { InspectedRow, InspectedState, InspectRequest } from './inspection.ts';
import type { StepSite, TablePlace } from './step-site.ts';

const PAGE_NAMES = 1000;
/** How long it waits for a restore. Another process waits three seconds for the reply. */
const LOAD_MS = 2000;

interface InspectParts {
  readonly links: readonly OperatorLink[];
  /** Their names in the change log. */
  readonly names: readonly string[];
  readonly states: OperatorStates;
  readonly site: StepSite;
  /** The key's open calls of `mapAsync`. */
  readonly calls: readonly Omit<InspectedRow, 'operator'>[];
  readonly clock: Clock;
}

export async function inspectState(request: InspectRequest, parts: InspectParts): Promise<InspectedState> {
  const { links, names, states, site, calls, clock } = parts;
  const search = new Search(request, site, clock);
  for (const { partition, ...call } of calls) search.take({ operator: names[0] ?? '', partition }, call);
  if (links.every(({ isStateless }) => isStateless === true)) return { rows: search.rows, notes: [...search.notes] };
  const loaded = new AbortController();
  const own = await states.toRead(clock.wait(LOAD_MS, loaded.signal).catch(() => {})); // loaded
  loaded.abort();
  for (const [at, { operator, isStateless }] of links.entries()) {
    const name = names[at] ?? '';
    if (isStateless === true) continue;
    for (const state of own.states) await search.add(name, operator, { state, at });
  }
  const cause = states.restoring?.detail ?? 'they are not loaded yet';
  if (own.missing > 0) search.notes.add(`${own.missing} of its partitions are missing: ${cause}`);
  return { rows: search.rows, notes: [...search.notes] };
}

type Place = Pick<InspectedRow, 'operator' | 'partition'>;

class Search {
  readonly rows: InspectedRow[] = [];
  readonly notes = new Set<string>();
  readonly #request: InspectRequest;
  readonly #site: StepSite;
  readonly #clock: Clock;
  #searched = 0;
  #chars = 0;
  #isFull = false;

  constructor(request: InspectRequest, site: StepSite, clock: Clock) {
    this.#site = site;
    this.#request = request;
    this.#clock = clock;
  }

  async add(name: string, operator: Operator, { state, at }: TablePlace): Promise<void> {
    const { key, limit } = this.#request;
    const place = { operator: name, partition: state.partition };
    const table = state.tables[at] as StateTable;
    try {
      if (operator.inspect !== undefined)
        for (const item of await this.#site.inspect({ state, at }, key, limit + 1)) this.take(place, item);
      else if (operator.keyOfEntry !== undefined) await this.#scan(place, operator, table);
      else if (table.size > 0) this.notes.add(`operator ${place.operator} is not shown, because it has no keyOfEntry`);
    } catch (error) {
      this.notes.add(`operator ${place.operator} cannot be read: ${messageOf(error)}`);
    }
  }

  async #scan(place: Place, operator: Operator, table: StateTable): Promise<void> {
    const { key, searchMax } = this.#request;
    for (let names = table.names('', PAGE_NAMES); names.length > 0 && !this.#isFull;) {
      if (searchMax !== null && this.#searched >= searchMax) {
        const advice = '"threadkeeper events state" searches all';
        return void this.notes.add(`only the first ${searchMax} entries were searched: ${advice}`);
      }
      for (const name of names)
        if (operator.keyOfEntry?.(name) === key) this.take(place, { kind: 'entry', name, value: table.peek(name) });
      this.#searched += names.length;
      if (isTurnOver(this.#clock)) await takeTurn(this.#clock);
      names = table.names(`${names.at(-1)}\u0000`, PAGE_NAMES);
    }
  }

  take(place: Place, item: InspectedItem): void {
    const { limit, charsMax } = this.#request;
    if (this.#isFull) return;
    const json = JSON.stringify({ ...place, ...item });
    this.#isFull = this.rows.length >= limit;
    if (this.#isFull) this.notes.add(`there are more than ${limit}`);
    else if (this.#chars + json.length > charsMax)
      this.notes.add(`operator ${place.operator} holds more than fits here`);
    else {
      this.#chars += json.length;
      // A copy, because a later event may change the value in place.
      this.rows.push(JSON.parse(json));
    }
  }
}
