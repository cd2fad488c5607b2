/** The runs of a workflow: counts by status, and a list with what each waits for or why it has failed. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { RunCounts } from '#runtime/app/requests/run-requests.js';
import type { RunRow } from '#runtime/app/requests/run-row.js';
import { Findings } from './health.js';
import { KeyLink } from './key-search.js';
import { usePages } from './pages.js';
import { useAnswer, useSettled } from './requests.js';
import { go, linkTo, type ViewProps } from './route.js';
import { ChangeAll, RunActions } from './run-actions.js';
import { Badge, countText, durationText, Field, Heading, Loading, Problem, Table, type Tone, When } from './widgets.js';

const PAGE = 50;
const REPEAT = { everyMs: 2000 };
const STATUSES: ReadonlyMap<string, readonly [label: string, tone: Tone]> = new Map([
  ['running', ['Running', 'busy']],
  ['held', ['Held', 'warn']],
  ['failed', ['Failed', 'bad']],
  ['done', ['Done', 'good']],
  ['cancelled', ['Cancelled', 'quiet']],
  ['not-started', ['Not started', 'quiet']],
]);

type Filter = {
  readonly pipeline: string;
  readonly status: string | undefined;
  readonly prefix: string;
  /** In the browser's time zone, or empty. */
  readonly since: string;
  readonly until: string;
};

export function RunsView({ params, dashboard }: ViewProps): JSX.Element {
  const { answer: names, problem } = useAnswer<readonly string[]>('runs.pipelines', {}, REPEAT);
  if (names === null) return problem === null ? <Loading /> : <Problem text={problem} />;
  const { pipeline = names[0], status, prefix = '', since = '', until = '' } = params;
  const holdUps = (dashboard?.pipelines ?? [])
    .filter(({ name, stall }) => name === pipeline || stall?.cause === 'loading')
    .flatMap(({ name, findings }) => findings.map((one) => ({ ...one, pipeline: name })))
    .filter(({ tab }) => tab !== 'problems');
  return (
    <>
      <Heading title="Runs" />
      {holdUps.length > 0 && (
        <div class="card summary">
          <Findings findings={holdUps} />
        </div>
      )}
      {pipeline === undefined ? (
        <p class="card empty">No runs yet. They appear here once a workflow has started.</p>
      ) : (
        <Runs
          key={pipeline}
          names={[...new Set([...names, pipeline])]}
          filter={{ pipeline, status, prefix, since, until }}
        />
      )}
    </>
  );
}

function Runs({ names, filter }: { readonly names: readonly string[]; readonly filter: Filter }): JSX.Element {
  const { pipeline, status, prefix, since, until } = filter;
  const [typed, setTyped] = useState(prefix);
  const settled = useSettled(typed);
  // The address has the filter, so that it is still there when you come back from a run.
  useEffect(() => {
    if (settled !== prefix) location.replace(linkTo('runs', { ...filter, prefix: settled }));
  }, [settled]);
  useEffect(() => {
    if (settled !== prefix) setTyped(prefix);
  }, [prefix]);
  const counts = useAnswer<RunCounts>('runs.count', { pipeline, prefix }, REPEAT);
  const wanted = { pipeline, status, prefix, sinceMs: timeOf(since), untilMs: timeOf(until) };
  // Only the list in key order has the runs without labels.
  const list = counts.answer?.unlabeled && !(status || since || until) ? 'runs.list' : 'runs.newest';
  const { items, isFirst, problem, again, pager } = usePages<RunRow>(list, { ...wanted, limit: PAGE });
  const setTime = (name: string) => (time: string) => location.replace(linkTo('runs', { ...filter, [name]: time }));
  const refresh = (): void => {
    again();
    counts.again();
  };
  return (
    <div class="runs">
      <div class="form">
        <Field
          label="Pipeline"
          list={names}
          value={pipeline}
          onValue={(name) => go('runs', { ...filter, pipeline: name })}
        />
        <Field label="Key starts with" type="search" placeholder="tenant/" value={typed} onValue={setTyped} />
        <Field label="Started from" type="datetime-local" value={since} onValue={setTime('since')} />
        <Field label="Started before" type="datetime-local" value={until} onValue={setTime('until')} />
      </div>
      <Problem text={counts.problem ?? problem} />
      {counts.answer !== null && <Counts counts={counts.answer} filter={filter} />}
      <div class="actions for-all">
        <small>
          {list === 'runs.list' ? 'In key order.' : 'Newest first.'}
          {(since || until) && ' The counts are for all times.'}
        </small>
        <ChangeAll action="retry" filter={wanted} onDone={refresh} />
        <ChangeAll action="cancel" filter={wanted} onDone={refresh} />
      </div>
      {items !== null && (
        <Table
          caption="Runs"
          heads={['Key', 'Status', 'Details', 'Started', 'Duration', 'Actions']}
          numbers={[4, 5]}
          keys={items.map(({ key }) => key)}
          empty={isFirst ? 'No run matches.' : 'No more runs.'}
          rows={items.map((run) => [
            <KeyLink key="key" name={run.key} />,
            <RunStatus key="status" status={run.status} />,
            <Details key="details" run={run} />,
            run.startedAtMs !== null && <When key="started" ms={run.startedAtMs} />,
            run.startedAtMs !== null && durationText((run.endedAtMs ?? Date.now()) - run.startedAtMs),
            <RunActions key="actions" pipeline={pipeline} run={run} onDone={refresh} />,
          ])}
        />
      )}
      {pager}
    </div>
  );
}

/** While you type a year, it is first a small number. */
function timeOf(local: string): number | undefined {
  return Date.parse(local) > 0 ? Date.parse(local) : undefined;
}

function Counts({ counts: { byStatus, unlabeled }, filter }: { counts: RunCounts; filter: Filter }): JSX.Element {
  const total = Object.values(byStatus).reduce((sum, count) => sum + count, 0);
  const tile = (status: string | undefined, label: string, count: number, tone = '') => (
    <li key={label}>
      <a
        class={`card ${tone}`}
        href={linkTo('runs', { ...filter, status })}
        aria-current={status === filter.status ? 'true' : undefined}
      >
        <small>{label}</small> <b>{count.toLocaleString()}</b>
      </a>
    </li>
  );
  const shown = [...STATUSES].filter(([status]) => status !== 'not-started' || status in byStatus);
  return (
    <>
      <ul class="tiles list" aria-label="Runs by status">
        {tile(undefined, 'All', total)}
        {shown.map(([status, [label, tone]]) => tile(status, label, byStatus[status] ?? 0, tone))}
      </ul>
      {unlabeled > 0 && (
        <p class="quiet">
          Not counted, and listed only under All: {countText(unlabeled, 'run')} from an earlier version. To include them
          here and in the health, run <code>threadkeeper events runs upgrade {filter.pipeline}</code>.
        </p>
      )}
    </>
  );
}

export function RunStatus({ status }: { readonly status: string }): JSX.Element {
  const [label, tone] = STATUSES.get(status) ?? [status, 'quiet'];
  return <Badge tone={tone}>{label}</Badge>;
}

function Details({ run: { waitsFor, error, status } }: { readonly run: RunRow }): JSX.Element {
  return (
    <>
      {waitsFor !== null && (
        <div>
          <span class="quiet">Waits for</span> {waitsFor.replace(/^waitFor /, 'event ').replace(/^sleep /, 'timer ')}
        </div>
      )}
      {error !== null && <div class={status === 'cancelled' ? 'quiet' : 'problem'}>{error}</div>}
    </>
  );
}
