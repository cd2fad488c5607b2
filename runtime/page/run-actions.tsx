/** Retry, cancel and remove: for one run, for the ticked ones, or for all that match a filter. Each dialog says what will follow. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ListedRun } from '#runtime/app/api/requests/listed-runs.js';
import { InSteps, Opener, Repair, type Send } from './action.js';
import { ask, type Params, wordsOf } from './api.js';
import { countText, Problem } from './widgets.js';

const CHANGES_AT_ONCE = 500;
const NAMES_MAX = 10;
const ACTIONS = {
  retry: { verb: 'Retry', past: 'retried', kind: 'main', can: 'canRetry', Effect: RetryEffect },
  cancel: { verb: 'Cancel', past: 'cancelled', kind: 'danger', can: 'canCancel', Effect: CancelEffect },
  skipUndo: { verb: 'Cancel', past: 'cancelled', kind: 'danger', can: 'canSkipUndo', Effect: SkipUndoEffect },
  remove: { verb: 'Remove', past: 'removed', kind: 'danger', can: 'canRemove', Effect: RemoveEffect },
} as const;
type ActionName = keyof typeof ACTIONS;

/** What a dialog needs to know of a run. */
type Affected = Pick<ListedRun, 'phase' | 'startId' | 'undos' | 'undoCounts' | 'isJob' | 'isChild' | 'retryVersion'>;

const ONLY_BACKOFFS =
  ' It is for jobs that wait after a failed attempt. For runs of a workflow, select them in the list.';
const END_BACKOFFS = ' To end backoffs, show the delayed runs first.';
const ALL_JOBS = ' That includes any that threw a NonRetryableError.';
const ONLY_PROBLEMS =
  ' It leaves out failed runs that have a version, and those whose own code threw a NonRetryableError outside a step.';
const STORED_TEXT = 'The pipeline is paused, so the cancel is stored. It acts once you resume the pipeline.';

/** @returns how many runs it has changed, and for how many a paused pipeline has stored it */
async function change(send: Send, action: ActionName, params: Params): Promise<Record<'changed' | 'stored', number>> {
  const [request, more] = action === 'skipUndo' ? ['cancel', { undo: false }] : [action, {}];
  const name = `runs.${request}${params.mark === undefined ? '' : 'All'}`;
  const counts = await send<Record<string, number>>(name, { ...params, ...more });
  return { changed: counts[ACTIONS[action].past] ?? 0, stored: counts.stored ?? 0 };
}

/** With this, a change spares the keys' later runs. */
function untilMsOf(runs: readonly ListedRun[]): number {
  return 1 + Math.max(0, ...runs.map(({ started }) => Date.parse(started) || 0));
}

/** The parameters that name these runs. A cancel may be for a run whose start is not handled, and which has no start time yet. */
function targetOf(
  action: ActionName,
  runs: readonly (readonly [key: string, run: Affected])[],
  untilMs: number | null,
) {
  const keys = runs.map(([key]) => key);
  return ACTIONS[action].verb === 'Cancel' ? { keys, startIds: runs.map(([, run]) => run.startId) } : { keys, untilMs };
}

interface OneProps {
  readonly pipeline: string;
  readonly run: ListedRun;
  /** A list offers a cancel without undo only if no other cancel is left. */
  readonly isInList?: boolean;
  readonly onDone?: () => void;
}

export function RunActions({ pipeline, run, isInList = false, onDone }: OneProps): JSX.Element {
  const [isStored, setStored] = useState(false);
  const act =
    (action: ActionName, version?: number) =>
    async (send: Send): Promise<void> => {
      const { changed, stored } = await change(send, action, {
        pipeline,
        ...targetOf(action, [[run.key, run]], untilMsOf([run])),
        version,
      });
      setStored(stored > 0);
      const needed = action === 'remove' ? ' is still needed by its parent,' : '';
      if (changed + stored === 0)
        throw new Error(`Nothing was ${ACTIONS[action].past}: the run has continued,${needed} or is gone.`);
      onDone?.();
    };
  const subject = (
    <p>
      The run of <b>{run.key}</b> is {run.phase}.
    </p>
  );
  return (
    <>
      {run.canRetry && (
        <Repair label="Retry" act={act('retry')}>
          {subject}
          <RetryEffect runs={[run]} />
        </Repair>
      )}
      {run.retryVersion !== undefined && (
        <Repair label={`Retry with version ${run.retryVersion}`} act={act('retry', run.retryVersion)}>
          {subject}
          <VersionEffect version={run.retryVersion} />
        </Repair>
      )}
      {run.canCancel && (
        <Repair label="Cancel run" kind="danger" act={act('cancel')}>
          {subject}
          <CancelEffect runs={[run]} />
          {run.nextPhase !== undefined && <p>The later start that waits for it is cancelled too.</p>}
          <ParentEffect runs={[run]} />
        </Repair>
      )}
      {run.canSkipUndo && !(isInList && run.canCancel) && (
        <Repair label="Cancel without undo" kind="danger" act={act('skipUndo')}>
          {subject}
          <SkipUndoEffect runs={[run]} />
          <ParentEffect runs={[run]} />
        </Repair>
      )}
      {run.canRemove && (
        <Repair label="Remove run" kind="danger" act={act('remove')}>
          {subject}
          <RemoveEffect />
        </Repair>
      )}
      {isStored && run.canCancel && <p role="status">{STORED_TEXT}</p>}
    </>
  );
}

function RetryEffect({ runs }: { readonly runs: readonly Affected[] }): JSX.Element {
  const ended = runs.filter(({ phase }) => phase === 'failed');
  const held = runs.filter(({ phase }) => phase === 'held');
  return (
    <>
      {ended.length + held.length < runs.length && (
        <p>The wait after a failed attempt ends, and the next attempt begins as soon as it has a slot.</p>
      )}
      {held.length > 0 && (
        <p>A held run continues where it is held, with the deployed code. Its finished steps don't run again.</p>
      )}
      {ended.some(({ isJob }) => isJob) && <p>A failed job runs again, and gets all its attempts.</p>}
      {ended.some(({ isJob }) => !isJob) && (
        <p>A failed run repeats its failed steps and those that were undone. Its other results stay.</p>
      )}
    </>
  );
}

function RemoveEffect(): JSX.Element {
  return (
    <p>
      A removed run is deleted for good, with its data and its result. Its key forgets its ids, so a repeated start runs
      again. A run that an open parent still needs stays.
    </p>
  );
}

function VersionEffect({ version }: { readonly version: number }): JSX.Element {
  return (
    <p>
      A run gets version {version}, and continues on the path that the code has for that version. Use this if it began
      on that path, under a deploy that forgot to raise the version, or if your fix adds steps before the one that
      threw. If it began on the old path, keep that path in the code, and use Retry instead.
    </p>
  );
}

function ParentEffect({ runs }: { readonly runs: readonly Affected[] }): JSX.Element | null {
  return runs.some(({ isChild }) => isChild) ? (
    <p>
      <b>A child's parent gets an error.</b> Unless it catches that, the parent fails, and undoes its own steps.
    </p>
  ) : null;
}

function CancelEffect({ runs }: { readonly runs: readonly Affected[] }): JSX.Element {
  if (runs.every(({ isJob }) => isJob))
    return <p>A job that has not begun never does, and a running one is aborted. You cannot retry it afterwards.</p>;
  return (
    <>
      <p>
        No further step starts, and you cannot retry a cancelled run. A step that is running may still finish. Children
        are cancelled too, and undo their own steps.
      </p>
      <Undos runs={runs} fate="will run" detail="for these steps:" />
    </>
  );
}

function SkipUndoEffect({ runs }: { readonly runs: readonly Affected[] }): JSX.Element {
  return (
    <>
      <p>No further step or undo starts, also not in children. You cannot retry a cancelled run, or undo it later.</p>
      <Undos runs={runs} fate="will be skipped" detail="so you have to clean up after these steps:" />
    </>
  );
}

function Undos({ runs, fate, detail }: { runs: readonly Affected[]; fate: string; detail: string }): JSX.Element {
  const total = (name: 'certain' | 'possible' | 'unreadSteps'): number =>
    runs.reduce((sum, run) => sum + (run.undoCounts?.[name] ?? 0), 0);
  const certain = total('certain');
  const possible = total('possible');
  const unread = total('unreadSteps');
  const isExact = possible + unread === 0 && runs.every(({ undos, undoCounts }) => undoCounts || undos.length === 0);
  if (certain + possible + unread === 0) return <p>So far, no finished step has an undo.</p>;
  return (
    <div class="notice warn undos">
      {certain > 0 && (
        <>
          <p>
            <b>
              {!isExact && 'At least '}
              {countText(certain, 'undo')} {fate},
            </b>{' '}
            {detail}
          </p>
          <UndoList runs={runs} total={certain} />
        </>
      )}
      {possible > 0 && <p>{countText(possible, 'unfinished step')} may need an undo.</p>}
      {unread > 0 && (
        <p>{countText(unread, 'older step')} may need an undo: the page reads only the end of a large run.</p>
      )}
    </div>
  );
}

function UndoList({ runs, total }: { readonly runs: readonly Affected[]; readonly total: number }): JSX.Element {
  const timesIn = (run: Affected, name: string) => run.undoCounts?.byName[run.undos.indexOf(name)] ?? 0;
  const rows = tally(runs.flatMap(({ undos }) => undos))
    .slice(0, NAMES_MAX)
    .map(([name, inRuns]) => ({ name, inRuns, times: runs.reduce((sum, run) => sum + timesIn(run, name), 0) }));
  const more = rows.reduce((left, { times }) => left - times, total);
  return (
    <ul aria-label="Steps with an undo">
      {rows.map(({ name, inRuns, times }) => (
        <li key={name}>
          <b>{name}</b>
          {times > inRuns && ` ${countText(times, 'time')}`}
          {runs.length > 1 && ` in ${countText(inRuns, 'run')}`}
        </li>
      ))}
      {more > 0 && <li>and {more.toLocaleString()} more</li>}
    </ul>
  );
}

function tally(names: readonly string[]): readonly (readonly [name: string, count: number])[] {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return [...counts];
}

interface ManyProps {
  readonly action: ActionName;
  /** For a retry: it covers only the runs whose holds advise this version, and gives it to them. */
  readonly version?: number | undefined;
  readonly areJobs: boolean;
  /** The parameters of the list. */
  readonly filter: Params;
  /** Null: all that match. A cancel without undo is only for ticked runs. */
  readonly ticked: readonly ListedRun[] | null;
  readonly onDone: () => void;
  /** Called when the dialog closes after a change. */
  readonly onClose: () => void;
}

export function ChangeMany(props: ManyProps): JSX.Element {
  const { action, ticked, onDone, onClose } = props;
  const hasChanged = useRef(false);
  const label = `${ACTIONS[action].verb} ${ticked === null ? 'all that match' : 'selected'}${suffixOf(props)}`;
  const done = (): void => {
    hasChanged.current = true;
    onDone();
  };
  const close = (): void => {
    if (hasChanged.current) onClose();
    hasChanged.current = false;
  };
  return (
    <Opener label={label} look={ACTIONS[action].kind === 'danger' ? 'danger' : ''} onClose={close}>
      {() => <Confirmation {...props} onDone={done} />}
    </Opener>
  );
}

/** A retry of all takes the runs with the label `problem`. Each failed job has it, but a workflow can fail on purpose. */
function retryScopeOf({ filter, areJobs }: ManyProps, runs: readonly Affected[]): string {
  if (filter.phase === 'delayed') return ONLY_BACKOFFS;
  if (!areJobs) return ONLY_PROBLEMS + END_BACKOFFS;
  return runs.some(({ phase }) => phase === 'failed') ? ALL_JOBS + END_BACKOFFS : END_BACKOFFS;
}

function suffixOf({ action, version }: ManyProps): string {
  if (version !== undefined) return ` with version ${version}`;
  return action === 'skipUndo' ? ' without undo' : '';
}

interface Selection {
  /** By key. */
  readonly runs: ReadonlyMap<string, Affected>;
  /** Later runs of these keys were not counted. */
  readonly untilMs: number | null;
  /** Set if one request cancels them all, as a handle does. It spares the runs that are started after this mark. */
  readonly mark?: readonly number[] | undefined;
}

async function select({ action, version, filter, ticked }: ManyProps, signal: AbortSignal): Promise<Selection> {
  const isCovered = (run: Affected | undefined): boolean => version === undefined || run?.retryVersion === version;
  if (ticked !== null) {
    const runs = ticked.filter((run) => run[ACTIONS[action].can] && isCovered(run));
    return { runs: new Map(runs.map((run) => [run.key, run])), untilMs: untilMsOf(runs) };
  }
  type Page = Omit<Selection, 'runs'> & { entries: string[]; runs: Affected[]; next: string | null };
  const runs = new Map<string, Affected>();
  let mark: Selection['mark'];
  for (let rest = {}; ;) {
    const page = await ask<Page>('runs.select', { ...filter, ...rest, to: action, limit: 500 }, signal);
    mark ??= page.mark;
    for (const [at, run] of page.runs.entries()) if (isCovered(run)) runs.set(page.entries[at] ?? '', run);
    if (page.next === null) return { runs, untilMs: page.untilMs, mark };
    rest = { after: page.next, untilMs: page.untilMs };
  }
}

/** It changes only the runs that it has counted, and that still match the filter. */
function Confirmation(props: ManyProps): JSX.Element {
  const { action, version, filter, ticked, onDone } = props;
  const { verb, past, kind, Effect } = ACTIONS[action];
  const [closing] = useState(() => new AbortController());
  const [selection, setSelection] = useState<Selection | null>(null);
  const [problem, setProblem] = useState<string | null>(null);
  const [progress, setProgress] = useState({ sent: 0, changed: 0, stored: 0 });
  useEffect(() => {
    select(props, closing.signal).then(setSelection, (error) => setProblem(wordsOf(error)));
    return () => closing.abort();
  }, []);
  if (selection === null) return problem === null ? <p class="quiet">Counting…</p> : <Problem text={problem} />;
  const { untilMs, mark } = selection;
  const items = [...selection.runs];
  const runs = items.map(([, run]) => run);
  const changeSome = async (send: Send, some: Readonly<typeof items>): Promise<void> => {
    const target = mark === undefined ? { prefix: undefined, ...targetOf(action, some, untilMs) } : { mark };
    const { changed, stored } = await change(send, action, { ...filter, ...target, version });
    setProgress((last) => ({
      sent: last.sent + some.length,
      changed: last.changed + changed,
      stored: last.stored + stored,
    }));
    onDone();
  };
  const phases = tally(runs.map(({ phase }) => phase ?? 'open'));
  return (
    <>
      <div class="consequence">
        <p>
          {runs.length === 0
            ? `No ${ticked === null ? 'run that matches' : 'selected run'} can be ${past}.`
            : `This covers ${phases.map(([phase, count]) => countText(count, `${phase} run`)).join(', ')}.`}
          {action === 'retry' && version === undefined && ticked === null && retryScopeOf(props, runs)}
        </p>
        {runs.length > 0 && (version === undefined ? <Effect runs={runs} /> : <VersionEffect version={version} />)}
        {verb === 'Cancel' && <ParentEffect runs={runs} />}
        {runs.length > 0 && verb === 'Cancel' && (filter.phase ?? filter.step) !== undefined && (
          <p>A run that moves on before its cancel arrives is spared.</p>
        )}
        {runs.length > 0 && mark !== undefined && filter.phase !== undefined && (
          <p>It also covers an earlier job whose delay ends before you confirm.</p>
        )}
      </div>
      {progress.sent > 0 && (
        <p role="status">
          {progress.changed.toLocaleString()} of {countText(Math.max(runs.length, progress.changed), 'run')} {past}.
          {progress.stored > 0 &&
            ` The pipeline is paused: ${progress.stored} more get their cancels when you resume it.`}
          {progress.changed + progress.stored < progress.sent &&
            ` Some had changed since the count${action === 'remove' ? ', or their parents still need them' : ''}.`}
        </p>
      )}
      <InSteps
        items={items}
        size={mark === undefined ? CHANGES_AT_ONCE : runs.length}
        kind={kind}
        labelOf={(left) => `${verb} ${countText(left, 'run')}${suffixOf(props)}`}
        act={changeSome}
      />
    </>
  );
}
