/** Retry and cancel: for one run, or for all that match a filter. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { RunRow } from '#runtime/app/requests/run-row.js';
import { ask, type Params, wordsOf } from './api.js';
import { Action, countText, Dialog, Problem, Repair } from './widgets.js';

const CHANGES_AT_ONCE = 100;
const ACTIONS = {
  retry: {
    verb: 'Retry',
    past: 'retried',
    kind: 'main',
    effect: 'Failed and undone steps run again, and the other results stay.',
  },
  cancel: {
    verb: 'Cancel',
    past: 'cancelled',
    kind: 'danger',
    effect: 'Running steps are stopped, and finished ones are undone. This is final.',
  },
} as const;
type ActionName = keyof typeof ACTIONS;

/** @returns how many runs it has changed */
async function change(action: ActionName, params: Params): Promise<number> {
  return (await ask<Record<string, number>>(`runs.${action}`, params))[ACTIONS[action].past] ?? 0;
}

export function RunActions({
  pipeline,
  run,
  onDone,
}: {
  pipeline: string;
  run: RunRow;
  onDone?: () => void;
}): JSX.Element {
  const act = (action: ActionName) => async (): Promise<void> => {
    if ((await change(action, { pipeline, keys: [run.key] })) === 0)
      throw new Error(`Nothing was ${ACTIONS[action].past}: the run has continued, or is gone.`);
    onDone?.();
  };
  return (
    <>
      {run.canRetry && (
        <Repair label="Retry" act={act('retry')}>
          The run of <b>{run.key}</b> continues
          {run.status === 'held' ? ' where it is held, with the deployed code.' : `. ${ACTIONS.retry.effect}`}
        </Repair>
      )}
      {run.canCancel && (
        <Repair label="Cancel run" kind="danger" act={act('cancel')}>
          The run of <b>{run.key}</b> ends. {ACTIONS.cancel.effect}
        </Repair>
      )}
    </>
  );
}

interface AllProps {
  readonly action: ActionName;
  /** The parameters of the list. */
  readonly filter: Params;
  readonly onDone: () => void;
}

export function ChangeAll(props: AllProps): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const label = `${ACTIONS[props.action].verb} all that match`;
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        {label}
      </button>
      {isOpen && (
        <Dialog title={label} onClose={() => setOpen(false)}>
          <Confirmation {...props} />
        </Dialog>
      )}
    </>
  );
}

interface Selection {
  readonly keys: readonly string[];
  /** Later runs of these keys were not counted. */
  readonly untilMs: number;
}

async function select(params: Params, signal: AbortSignal): Promise<Selection> {
  type Page = { entries: string[]; next: string | null; untilMs: number };
  const keys: string[] = [];
  for (let rest = {}; ; ) {
    const { entries, next, untilMs } = await ask<Page>('runs.select', { ...params, ...rest, limit: 1000 }, signal);
    keys.push(...entries);
    if (next === null) return { keys, untilMs };
    rest = { after: next, untilMs };
  }
}

/** It changes only the runs that it has counted. Closing it stops that. */
function Confirmation({ action, filter, onDone }: AllProps): JSX.Element {
  const { verb, past, kind, effect } = ACTIONS[action];
  const [closing] = useState(() => new AbortController());
  const [selection, setSelection] = useState<Selection | null>(null);
  const [problem, setProblem] = useState<string | null>(null);
  const [progress, setProgress] = useState({ sent: 0, changed: 0 });
  useEffect(() => {
    select({ ...filter, to: action }, closing.signal).then(setSelection, (error) => setProblem(wordsOf(error)));
    return () => closing.abort();
  }, []);
  if (selection === null) return problem === null ? <p class="quiet">Counting…</p> : <Problem text={problem} />;
  const { keys, untilMs } = selection;
  const act = async (): Promise<void> => {
    for (let { sent, changed } = progress; sent < keys.length && !closing.signal.aborted; ) {
      const some = keys.slice(sent, sent + CHANGES_AT_ONCE);
      changed += await change(action, { ...filter, prefix: undefined, untilMs, keys: some });
      sent += some.length;
      setProgress({ sent, changed });
    }
    onDone();
  };
  return (
    <>
      <div class="consequence">
        {keys.length === 0 ? `No run that matches can be ${past}.` : effect}
        {action === 'retry' && ' This leaves out runs that ended themselves with a NonRetryableError.'}
      </div>
      {progress.sent > 0 && (
        <p role="status">
          {progress.changed.toLocaleString()} of {countText(keys.length, 'run')} {past}.
          {progress.changed < progress.sent && ' Some had changed since the count.'}
        </p>
      )}
      {progress.sent < keys.length && (
        <Action kind={kind} act={act}>
          {verb} {countText(keys.length - progress.sent, 'run')}
        </Action>
      )}
    </>
  );
}
