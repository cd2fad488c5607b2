/** The runs of a workflow: counts by status, and a list with what each waits for or why it has failed. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { RunCounts, RunRow } from '#runtime/app/requests/run-requests.js';
import { ask } from './api.js';
import { Findings } from './health.js';
import { KeyLink } from './key-search.js';
import { usePages } from './pages.js';
import { useAnswer, useSettled } from './requests.js';
import { go, linkTo, type ViewProps } from './route.js';
import {
  Badge,
  countText,
  durationText,
  Field,
  Heading,
  Loading,
  Problem,
  Repair,
  Table,
  type Tone,
  When,
} from './widgets.js';

const PAGE = 50;
const REPEAT = { everyMs: 2000 };
const STATUSES: ReadonlyMap<string, readonly [label: string, tone: Tone]> = new Map([
  ['running', ['Running', 'busy']],
  ['failed', ['Failed', 'bad']],
  ['done', ['Done', 'good']],
  ['cancelled', ['Cancelled', 'quiet']],
  ['not-started', ['Not started', 'quiet']],
]);

type Filter = {
  readonly pipeline: string;
  readonly status: string | undefined;
  readonly prefix: string;
};

export function RunsView({ params, dashboard }: ViewProps): JSX.Element {
  const { answer: names, problem } = useAnswer<readonly string[]>('runs.pipelines', {}, REPEAT);
  if (names === null) return problem === null ? <Loading /> : <Problem text={problem} />;
  const { pipeline = names[0], status, prefix = '' } = params;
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
        <Runs key={pipeline} names={[...new Set([...names, pipeline])]} filter={{ pipeline, status, prefix }} />
      )}
    </>
  );
}

function Runs({ names, filter }: { readonly names: readonly string[]; readonly filter: Filter }): JSX.Element {
  const { pipeline, prefix } = filter;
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
  const { items, isFirst, problem, again, pager } = usePages<RunRow>('runs.list', { ...filter, limit: PAGE });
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
        <Field label="Key starts with" type="search" placeholder="All keys" value={typed} onValue={setTyped} />
      </div>
      <Problem text={counts.problem ?? problem} />
      {counts.answer !== null && <Counts counts={counts.answer} filter={filter} />}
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
            run.canRetry && <RetryRun key="retry" pipeline={pipeline} name={run.key} onDone={refresh} />,
          ])}
        />
      )}
      {pager}
    </div>
  );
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

function Details({ run: { waitsFor, error, canRetry } }: { readonly run: RunRow }): JSX.Element {
  return (
    <>
      {waitsFor !== null && (
        <div>
          <span class="quiet">Waits for</span> {waitsFor.replace(/^waitFor /, 'event ').replace(/^sleep /, 'timer ')}
        </div>
      )}
      {error !== null && <div class={canRetry ? 'problem' : 'quiet'}>{error}</div>}
    </>
  );
}

export function RetryRun({
  pipeline,
  name,
  onDone,
}: {
  pipeline: string;
  name: string;
  onDone?: () => void;
}): JSX.Element {
  const retry = async (): Promise<void> => {
    const { retried } = await ask<{ readonly retried: number }>('runs.retry', { pipeline, keys: [name] });
    if (retried === 0) throw new Error('Nothing was retried: the run has continued, or is gone.');
    onDone?.();
  };
  return (
    <Repair label="Retry" act={retry}>
      The run of <b>{name}</b> continues. Its failed and undone steps run again, and the other results stay.
    </Repair>
  );
}
