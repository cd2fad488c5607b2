/** The runs of a workflow or a job: counts by phase, and a list with where each one is or why it has failed. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import type { ListedRun } from '#runtime/app/api/requests/listed-runs.js';
import type { RunCounts } from '#runtime/app/api/requests/run-requests.js';
import type { Groups } from '#runtime/app/api/requests/run-search.js';
import { Action, type Send } from './action.js';
import { Findings } from './health.js';
import { KeyLink } from './key-search.js';
import { Unlabeled } from './old-runs.js';
import { usePages } from './pages.js';
import { useAnswer, useSettled } from './requests.js';
import { go, linkTo, type ViewProps } from './route.js';
import { ChangeMany, RunActions } from './run-actions.js';
import { NOT_STARTED, PhaseBadge, PhaseTiles, stepText, useOverviews } from './run-phases.js';
import { StartRun } from './run-start.js';
import { NextStarts } from './schedules.js';
import { durationText, Field, Heading, Loading, Problem, Table, When } from './widgets.js';

const PAGE = 50;
const REPEAT = { everyMs: 2000 };
const ANY_STEP = 'Any step';
/** By their names in the URL. */
const ORDERS = new Map([
  ['', 'Newest first'],
  ['key', 'By key'],
  ['reverse', 'By key, descending'],
]);

/** The filter is kept in the URL, so that it is still there when you come back from a run. An empty string matches all runs. */
type Filter = Readonly<Record<'pipeline' | 'prefix' | 'step' | 'error' | 'order', string>> & {
  readonly phase: string | undefined;
  /** In the browser's time zone. */
  readonly since: string;
  readonly until: string;
};

export function RunsView({ params, dashboard, refresh }: ViewProps): JSX.Element {
  const { answer: withRuns, problem } = useAnswer<readonly string[]>('runs.pipelines', {}, REPEAT);
  const startable = useAnswer<readonly string[]>('runs.startable', {}, REPEAT).answer ?? [];
  const names = [...(withRuns ?? []), ...startable];
  // Queues with runs come first, so the order changes. The screen must not switch to another queue by itself.
  const first = useRef<string | undefined>(undefined);
  if (withRuns === null) return problem === null ? <Loading /> : <Problem text={problem} />;
  first.current ??= names[0];
  // `status` is in bookmarks.
  const {
    pipeline = first.current,
    phase = params.status,
    step = '',
    error = '',
    prefix = '',
    since = '',
    until = '',
    order = '',
  } = params;
  const card = dashboard?.pipelines.find(({ name }) => name === pipeline);
  const isPaused = card?.state === 'paused' || card?.tasks?.isPaused === true;
  const holdUps = (dashboard?.pipelines ?? [])
    .filter(({ name, stall }) => name === pipeline || stall?.cause === 'loading')
    .flatMap(({ name, findings }) => findings.map((one) => ({ ...one, pipeline: name })))
    .filter(({ tab }) => tab !== 'problems');
  const absences = dashboard?.findings.filter(({ code }) => code === 'no-worker' || code === 'no-handler') ?? [];
  return (
    <>
      <Heading title="Runs">
        {card !== undefined && <PauseQueue card={card} onDone={refresh} />}
        {pipeline !== undefined && startable.includes(pipeline) && <StartRun pipeline={pipeline} />}
      </Heading>
      {isPaused && (
        <p class="quiet">
          {pipeline} is paused. Nothing starts until you <a href={linkTo('pipelines', { name: pipeline })}>resume it</a>
          .
        </p>
      )}
      {pipeline !== undefined && <NextStarts pipeline={pipeline} />}
      {absences.length + holdUps.length > 0 && (
        <div class="card summary">
          <Findings findings={[...absences, ...holdUps]} linkable={dashboard?.pipelines} />
        </div>
      )}
      {pipeline === undefined ? (
        <p class="card empty">No running worker has a workflow or a job, so no runs can be shown.</p>
      ) : (
        <Runs
          key={pipeline}
          card={card}
          names={[...new Set([...names, pipeline])]}
          filter={{ pipeline, phase, step, error, prefix, since, until, order: ORDERS.has(order) ? order : '' }}
        />
      )}
    </>
  );
}

/** Like a handle's `pause`: no job or step begins, but starts, cancels and retries are still handled. */
function PauseQueue({ card, onDone }: { readonly card: PipelineCard; readonly onDone: () => void }): JSX.Element {
  const { name: pipeline, state, tasks } = card;
  const isPaused = state === 'paused' || tasks?.isPaused === true;
  const toggle = (send: Send) =>
    isPaused ? send('pipelines.resume', { pipeline }) : send('pipelines.pause', { pipeline, only: 'tasks' });
  return (
    <Action key={`${pipeline} ${isPaused}`} act={(send) => toggle(send).then(onDone)}>
      {isPaused ? 'Resume' : 'Pause'} queue {pipeline}
    </Action>
  );
}

interface RunsProps {
  readonly names: readonly string[];
  readonly filter: Filter;
  readonly card: PipelineCard | undefined;
}

function Runs({ names, filter, card }: RunsProps): JSX.Element {
  const { pipeline, phase, step, error, prefix, since, until, order } = filter;
  const overviews = useOverviews({ pipeline, prefix });
  const [overview] = overviews.answer ?? [];
  const unlabeled = useAnswer<RunCounts>('runs.count', { pipeline }, REPEAT).answer?.unlabeled ?? 0;
  const wanted = { ...paramsOf(filter), ...(error !== '' && { inCauses: true }) };
  const isNarrowed = Boolean(step || error || since || until);
  const isByKey = order !== '' || (unlabeled > 0 && !phase && !isNarrowed);
  const reverse = order === 'reverse' || undefined;
  const list = usePages<ListedRun>(isByKey ? 'runs.byKey' : 'runs.newest', { ...wanted, reverse, limit: PAGE });
  const ticks = useTicks(list.isLoading ? [] : (list.items ?? []), JSON.stringify(filter));
  const refresh = (): void => {
    list.again();
    overviews.again();
  };
  const areJobs = card?.signs?.runNoun === 'job' || list.items?.some(({ isJob }) => isJob) === true;
  // We remember the advised version once we have seen it. Otherwise its dialog would vanish as soon as the retry has ended the holds.
  const [version, setVersion] = useState<number | undefined>(undefined);
  const advised = list.items?.find(({ retryVersion }) => retryVersion)?.retryVersion ?? version;
  if (advised !== version) setVersion(advised);
  const many = { filter: wanted, areJobs, ticked: ticks.runs, onDone: refresh, onClose: ticks.clear };
  return (
    <div class="runs">
      <Filters names={names} filter={filter} steps={overview?.steps ?? []} />
      <Problem text={overviews.problem ?? list.problem} />
      {overview !== undefined && <PhaseTiles overview={overview} filter={filter} />}
      <Unlabeled pipeline={pipeline} count={unlabeled} />
      <div class="actions for-all">
        {ticks.all}
        <small>
          {isByKey ? `In ${reverse ? 'descending ' : ''}key order.` : 'Newest first.'}
          {isNarrowed && ' Counts ignore step, error and times.'}
        </small>
        <ChangeMany action="retry" {...many} />
        {version !== undefined && <ChangeMany action="retry" version={version} {...many} />}
        <ChangeMany action="cancel" {...many} />
        {ticks.runs !== null && !areJobs && <ChangeMany action="skipUndo" {...many} />}
        <ChangeMany action="remove" {...many} />
      </div>
      <RunList pipeline={pipeline} list={list} areJobs={areJobs} tick={ticks.one} onDone={refresh} />
      {list.pager}
    </div>
  );
}

interface RunListProps {
  readonly pipeline: string;
  readonly list: ReturnType<typeof usePages<ListedRun>>;
  readonly areJobs: boolean;
  readonly tick: (run: ListedRun) => JSX.Element;
  readonly onDone: () => void;
}

function RunList({ pipeline, list, areJobs, tick, onDone }: RunListProps): JSX.Element | null {
  // The rows of the last filter must not pass for the result of this one.
  if (list.isLoading) return <p class="card empty">Loading…</p>;
  return list.items === null ? null : (
    <Table
      caption="Runs"
      heads={['Key', 'Phase', 'Details', 'Started', areJobs ? 'Time' : 'Duration', 'Actions']}
      numbers={[4, 5]}
      keys={list.items.map(({ key }) => key)}
      empty={emptyText(list)}
      rows={list.items.map((run) => [
        <>
          <div class="pick">
            {tick(run)}
            <KeyLink name={run.key} />
          </div>
          {run.preview !== undefined && (
            <code class="preview" title={run.preview}>
              {run.preview}
            </code>
          )}
        </>,
        <PhaseBadge key="phase" phase={run.phase} />,
        <Details key="details" run={run} />,
        run.startedAtMs !== null && <When key="started" ms={run.startedAtMs} />,
        <Times key="times" run={run} />,
        <RunActions key="actions" pipeline={pipeline} run={run} isInList onDone={onDone} />,
      ])}
    />
  );
}

function Times({ run }: { readonly run: ListedRun }): JSX.Element | null {
  const { startedAtMs, endedAtMs, waitedMs, ranMs, isJob } = run;
  if (startedAtMs === null) return null;
  const line = (label: string, ms: number) => (
    <div>
      <span class="quiet">{label}</span> {durationText(Math.max(1, ms))}
    </div>
  );
  if (waitedMs === undefined) return line(isJob ? 'in all' : '', (endedAtMs ?? Date.now()) - startedAtMs);
  return (
    <>
      {line('waited', waitedMs)}
      {ranMs !== undefined && line('ran', ranMs)}
    </>
  );
}

function paramsOf({ pipeline, phase, step, error, prefix, since, until }: Filter) {
  return {
    pipeline,
    prefix,
    [phase === NOT_STARTED ? 'status' : 'phase']: phase,
    step: step || undefined,
    error: error || undefined,
    sinceMs: timeOf(since),
    untilMs: timeOf(until),
  };
}

/** While you type a year, it is first a small number. */
function timeOf(local: string): number | undefined {
  return Date.parse(local) > 0 ? Date.parse(local) : undefined;
}

function emptyText({ isFirst, hasNext }: Readonly<Record<'isFirst' | 'hasNext', boolean>>): string {
  if (hasNext) return 'None of these runs matches. Press Next to search further.';
  return isFirst ? 'No run matches.' : 'No more runs.';
}

function Filters({ names, filter, steps }: { names: readonly string[]; filter: Filter; steps: Groups }): JSX.Element {
  const set = (name: keyof Filter) => (value: string) => location.replace(linkTo('runs', { ...filter, [name]: value }));
  const known = [...new Set([...steps.map(([step]) => step), filter.step || []].flat())];
  return (
    <div class="form">
      <Field
        label="Pipeline"
        list={names}
        value={filter.pipeline}
        onValue={(pipeline) => go('runs', { ...filter, pipeline, step: '', error: '' })}
      />
      <Field
        label="At step"
        list={[ANY_STEP, ...known.map(stepText)]}
        value={stepText(filter.step) || ANY_STEP}
        onValue={(text) => set('step')(known.find((step) => stepText(step) === text) ?? '')}
      />
      <Search label="Key starts with" placeholder="tenant/" value={filter.prefix} onValue={set('prefix')} />
      <Search label="Error contains" placeholder="timeout" value={filter.error} onValue={set('error')} />
      <Field label="Started from" type="datetime-local" value={filter.since} onValue={set('since')} />
      <Field label="Started before" type="datetime-local" value={filter.until} onValue={set('until')} />
      <Field
        label="Sort"
        list={[...ORDERS.values()]}
        value={ORDERS.get(filter.order) ?? ''}
        onValue={(text) => set('order')([...ORDERS].find(([, label]) => label === text)?.[0] ?? '')}
      />
    </div>
  );
}

/** It reports its text once you have stopped typing. */
function Search({ value, onValue, ...rest }: Parameters<typeof Field>[0]): JSX.Element {
  const [typed, setTyped] = useState(value);
  const settled = useSettled(typed);
  useEffect(() => {
    if (settled !== value) onValue(settled);
  }, [settled]);
  useEffect(() => {
    if (settled !== value) setTyped(value);
  }, [value]);
  return <Field {...rest} type="search" value={typed} onValue={setTyped} />;
}

/** Only runs that you can see count as ticked. `runs` is null until you tick one, and another filter starts again. */
function useTicks(shown: readonly ListedRun[], filter: string) {
  const [state, setState] = useState({ filter, ids: [] as readonly string[] });
  if (state.filter !== filter) setState({ filter, ids: [] });
  const set = (ids: readonly string[]): void => setState({ filter, ids });
  // The key's next run is not the one that you have ticked.
  const idOf = ({ key, startId }: ListedRun): string => `${startId} ${key}`;
  const changeable = shown.filter((run) => run.canRetry || run.canCancel || run.canSkipUndo || run.canRemove);
  const runs = changeable.filter((run) => state.ids.includes(idOf(run)));
  const isAll = runs.length > 0 && runs.length === changeable.length;
  const others = (run: ListedRun) => runs.filter((one) => one !== run);
  const one = (run: ListedRun) => (
    <input
      type="checkbox"
      aria-label={`Select ${run.key}`}
      disabled={!changeable.includes(run)}
      checked={runs.includes(run)}
      onChange={() => set((runs.includes(run) ? others(run) : [...runs, run]).map(idOf))}
    />
  );
  const all = (
    <label class="check">
      <input type="checkbox" checked={isAll} onChange={() => set(isAll ? [] : changeable.map(idOf))} />
      <span>Select this page</span>
    </label>
  );
  return { runs: state.ids.length === 0 ? null : runs, one, all, clear: () => set([]) };
}

function Details({ run }: { readonly run: ListedRun }): JSX.Element {
  const { steps, error, causes = [], phase, isJob, nextPhase, behind } = run;
  // To its users, a job has no step `run`.
  const [first, ...others] = steps.filter((step) => !isJob || step !== 'step "run"');
  return (
    <>
      {first !== undefined && !error?.startsWith(first) && (
        <div>
          <span class="quiet">{phase === 'suspended' && !first.startsWith('sleep') ? 'Waits for' : 'At'}</span>{' '}
          {stepText(first)}
          {others.length > 0 && <span class="quiet"> and more</span>}
        </div>
      )}
      {nextPhase !== undefined && <div class="quiet">A later start waits for its end</div>}
      {behind !== undefined && <div class="quiet">Waits for the end of its key's earlier job</div>}
      {error !== null && <div class={phase === 'cancelled' ? 'quiet' : 'problem'}>{error}</div>}
      {causes.length > 0 && <div class="quiet">Cause: {causes.join(', ')}</div>}
    </>
  );
}
