/**
 * Backfills a kept table: the form that shows what that replaces, and the line that says how it went.
 * The pipeline's notice has the progress, whoever has started it.
 */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { BackfillReport } from '#core/events/backfill/report.js';
import { type Send, Warnings } from './action.js';
import { ask, type Params, wordsOf } from './api.js';
import { Confirmation } from './confirmation.js';
import { useAnswer } from './requests.js';
import { Check, capitalized, countText, Field, Pending } from './widgets.js';

const CANCELLED = 'The backfill is cancelled. Nothing was changed, unless it had begun its switch, which it completes.';

type Run =
  | { readonly type: 'running'; readonly tables: readonly string[]; readonly cancel: () => void }
  | { readonly type: 'done'; readonly report: BackfillReport }
  | { readonly type: 'failed'; readonly problem: string }
  | { readonly type: 'cancelled' };

/** By stream, the last backfill that this page has started. It goes on while you look at other views. */
const runs = new Map<string, Run>();

/** A backfill ends with its request, so the browser asks before it leaves the page. */
async function run(params: Params, { pipeline, tables }: BackfillReport): Promise<void> {
  const ending = new AbortController();
  const { signal } = ending;
  runs.set(pipeline, { type: 'running', tables, cancel: () => ending.abort() });
  addEventListener('beforeunload', (event) => event.preventDefault(), { signal });
  try {
    runs.set(pipeline, { type: 'done', report: await ask<BackfillReport>('pipelines.backfill', params, signal) });
  } catch (error) {
    runs.set(pipeline, signal.aborted ? { type: 'cancelled' } : { type: 'failed', problem: wordsOf(error) });
  }
  ending.abort();
}

interface BackfillFormProps {
  readonly table: string;
  readonly onClose: () => void;
  /** It has begun or ended. */
  readonly onChange: () => void;
}

export function BackfillForm({ table, onClose, onChange }: BackfillFormProps): JSX.Element {
  const [time, setTime] = useState('');
  const [skipFailed, setSkipFailed] = useState(false);
  const parsed = useAnswer<number | null>('time.parse', { text: time.trim() || undefined });
  const from = parsed.answer === null ? undefined : { timeMs: parsed.answer };
  const params = { pipeline: table, from, skipFailed };
  const begin = async (_: Send, preview: BackfillReport): Promise<void> => {
    void run(params, preview).then(onChange);
    onClose();
    onChange();
  };
  return (
    <div class="previewed">
      <p>Computes the table again from the stored events. It stays readable meanwhile, and nothing is emitted.</p>
      <div class="form">
        <Field
          label="Only windows from (optional)"
          placeholder="2026-05-01T00:00Z, or 6d"
          value={time}
          onValue={setTime}
        />
      </div>
      <Check isOn={skipFailed} onChange={setSkipFailed} label="Skip the events and results that fail" />
      {parsed.isLoading || parsed.problem !== null ? (
        <Pending answer={null} problem={parsed.isLoading ? null : parsed.problem} />
      ) : (
        <Confirmation
          label="Backfill"
          route="pipelines.backfill"
          params={params}
          linesOf={(preview: BackfillReport) => consequencesOf(preview, from?.timeMs)}
          act={begin}
        />
      )}
    </div>
  );
}

function consequencesOf({ tables, steps, reads, calls }: BackfillReport, fromMs: number | undefined) {
  return [
    `Replaces the values of ${tables.join(', ')}.`,
    ...steps.map((name) => `Replaces the state of step ${name}.`),
    fromMs !== undefined &&
      `Keeps the windows that begin before ${new Date(fromMs).toISOString()}, and keys without a new value.`,
    ...reads.map(({ topic, offsets }) => `Reads up to ${countText(offsets, 'event')} of topic ${topic} again.`),
    ...calls.map((name) => `Calls the service of step ${name} again.`),
  ];
}

export function isBackfilling(pipeline: string): boolean {
  return runs.get(pipeline)?.type === 'running';
}

export function BackfillStatus({ pipeline }: { readonly pipeline: string }): JSX.Element {
  const last = runs.get(pipeline);
  return (
    <div class="backfill" role="status">
      {last !== undefined && statusOf(last)}
    </div>
  );
}

function statusOf(last: Run): JSX.Element {
  switch (last.type) {
    case 'running':
      return (
        <p>
          Backfilling {last.tables.join(', ')}. Keep this page open until it is done.{' '}
          <button type="button" class="small" onClick={last.cancel}>
            Cancel
          </button>
        </p>
      );
    case 'done': {
      const { tables, changed, failed, warnings } = last.report;
      return (
        <>
          <p>
            Backfilled {tables.join(', ')}: {countText(changed, 'value')} changed.
            {failed > 0 && ` Skipped ${countText(failed, 'failure')}.`}
          </p>
          <Warnings texts={warnings} />
        </>
      );
    }
    case 'failed':
      return <p class="notice">{capitalized(last.problem)}</p>;
    case 'cancelled':
      return <p>{CANCELLED}</p>;
  }
}
