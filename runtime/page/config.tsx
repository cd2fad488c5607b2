/** The current configuration with its origins, its history, and rollback. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { SettingChange } from '#core/events/plan/written-settings.js';
import type { ShownEntry } from '#runtime/app/api/requests/config-requests.js';
import type { EntryHead } from '#runtime/app/config/live/config-entry.js';
import type { ReviewedPlan } from '#runtime/app/config/live/live-config.js';
import { Action, Offer, type Send, Warnings } from './action.js';
import { ApiError, ask, parseTyped } from './api.js';
import { useAnswer } from './requests.js';
import type { ViewProps } from './route.js';
import { Button, Dialog, durationText, Heading, Pending, Problem, Table, Text, TextArea, When } from './widgets.js';

interface InForce {
  readonly file: string | null;
  readonly config: { readonly ensemble: Readonly<Record<string, unknown>> };
  readonly origins: Readonly<Record<string, string>>;
  readonly said: unknown;
  readonly hidden: readonly (readonly string[])[];
}

/** The configuration to apply: new content, an earlier number, or the file as it is now. */
type Source = Readonly<Record<string, unknown>>;

const REPEAT = { everyMs: 5000 };

export function ConfigView(_: ViewProps): JSX.Element {
  const inForce = useAnswer<InForce>('config.show', {}, REPEAT);
  const history = useAnswer<readonly EntryHead[]>('config.history', {}, REPEAT);
  const [source, setSource] = useState<Source | null>(null);
  const [draft, setDraft] = useState<string | null>(null);
  /** The sections that the draft began with. */
  const [base, setBase] = useState('');
  const { answer } = inForce;
  const said = JSON.stringify(answer?.said, null, 2);
  const edit = (): void => {
    setBase(said);
    setDraft(said);
  };
  const plan = async (): Promise<void> => {
    if (JSON.stringify((await ask<InForce>('config.show')).said, null, 2) !== base)
      throw new Error('The configuration has changed since you began to edit it. Cancel, and edit the new one.');
    setSource({ content: parseTyped(draft ?? '') });
  };
  const applied = (): void => {
    setSource(null);
    setDraft(null);
    inForce.again();
    history.again();
  };
  return (
    <>
      <Heading title="Configuration" />
      <Pending {...inForce} />
      {answer !== null && (
        <>
          <p class="origin">
            {answer.file === null ? 'The process was started without a file.' : `From ${answer.file}.`}
          </p>
          <h2>Pipelines and other sections</h2>
          {draft === null ? (
            <Text label="Current sections" text={said} />
          ) : (
            <TextArea label="Sections" value={draft} onValue={setDraft} />
          )}
          <Offer>
            <div class="actions">
              {answer.hidden.length === 0 && draft === null && (
                <button type="button" onClick={edit}>
                  Edit
                </button>
              )}
              {draft !== null && (
                <>
                  <Button kind="main" run={plan}>
                    Plan the change
                  </Button>
                  <button type="button" onClick={() => setDraft(null)}>
                    Cancel
                  </button>
                </>
              )}
              {answer.file !== null && (
                <button type="button" onClick={() => setSource({})}>
                  Apply the file again
                </button>
              )}
            </div>
          </Offer>
        </>
      )}
      <h2>History</h2>
      <Problem text={history.problem} />
      {history.answer !== null && <History entries={history.answer} onBack={(to) => setSource({ to })} />}
      {answer !== null && <Settings inForce={answer} />}
      {source !== null && (
        <Dialog title="Apply a configuration" onClose={() => setSource(null)}>
          <Planned source={source} onApplied={applied} />
        </Dialog>
      )}
    </>
  );
}

function History({ entries, onBack }: { entries: readonly EntryHead[]; onBack: (to: number) => void }): JSX.Element {
  const [shown, setShown] = useState<number | null>(null);
  const sorted = entries.toSorted((a, b) => b.number - a.number);
  const last = sorted[0]?.number;
  return (
    <>
      <Table
        caption="Configurations that were applied"
        stacks
        heads={['Version', 'Time', 'By', 'Comment', 'Actions']}
        keys={sorted.map(({ number }) => String(number))}
        rows={sorted.map(({ number, time, author, comment }) => [
          number,
          <When key="time" ms={Date.parse(time)} />,
          author,
          comment,
          <span key="actions">
            <button type="button" onClick={() => setShown(number)}>
              Show<span class="hidden"> version {number}</span>
            </button>{' '}
            {number !== last && (
              <Offer>
                <button type="button" onClick={() => onBack(number)}>
                  Roll back<span class="hidden"> to version {number}</span>
                </button>
              </Offer>
            )}
          </span>,
        ])}
      />
      {shown !== null && (
        <Dialog title={`Configuration ${shown}`} onClose={() => setShown(null)}>
          <Entry number={shown} />
        </Dialog>
      )}
    </>
  );
}

function Entry({ number }: { readonly number: number }): JSX.Element {
  const { answer, problem } = useAnswer<ShownEntry>('config.entry', { number });
  if (answer === null) return <Pending answer={answer} problem={problem} />;
  return (
    <>
      {answer.changes !== null && <h3>Changes since version {number - 1}</h3>}
      {answer.changes !== null && <Changes changes={answer.changes} />}
      <Text label="Configuration" text={JSON.stringify(answer.config, null, 2)} />
    </>
  );
}

function Changes({ changes }: { readonly changes: readonly SettingChange[] }): JSX.Element {
  const cellOf = (value: string | undefined) =>
    value === undefined ? <span class="quiet">not set</span> : <code>{value}</code>;
  return (
    <Table
      caption="Changed settings"
      stacks
      heads={['Setting', 'Old', 'New']}
      empty="Only code or hidden values differ."
      rows={changes.map((change) => [change.setting, cellOf(change.old), cellOf(change.new)])}
    />
  );
}

/** Applies the plan that it shows, or nothing. If the file or the running configuration has changed, it shows the new plan. */
function Planned({ source, onApplied }: { readonly source: Source; readonly onApplied: () => void }): JSX.Element {
  const first = useAnswer<ReviewedPlan>('config.plan', source);
  const [replanned, setReplanned] = useState<ReviewedPlan | null>(null);
  const plan = replanned ?? first.answer;
  if (plan === null) return first.problem === null ? <p>Planning…</p> : <Problem text={first.problem} />;
  const { steps, changes, refusals, restart, number, fingerprint, warnings = [] } = plan;
  const apply = async (send: Send): Promise<void> => {
    try {
      await send('config.apply', { ...source, expected: number, fingerprint, comment: 'from the page' });
      onApplied();
    } catch (error) {
      if (!(error instanceof ApiError) || error.code !== 'CONFIG_CONFLICT') throw error;
      setReplanned(await ask<ReviewedPlan>('config.plan', source));
    }
  };
  return (
    <>
      {replanned !== null && (
        <Problem text="Nothing was applied, because the configuration or its file has changed. This is the new plan." />
      )}
      {refusals.map(({ key, expected, found }) => (
        <Problem key={key} text={`${key}: expected ${expected}, found ${found}`} />
      ))}
      {steps.length === 0 && refusals.length === 0 && <p>This configuration is already running.</p>}
      <div class="consequence">
        <ul aria-label="Steps">
          {steps.map((step) => (
            <li key={JSON.stringify(step)}>{wordsFor(step)}</li>
          ))}
        </ul>
        {steps.length > 0 && <Changes changes={changes} />}
        <Warnings texts={warnings} />
      </div>
      {restart.length > 0 && <p class="warning">Needs a restart: {restart.join(', ')}</p>}
      {steps.length > 0 && refusals.length === 0 && (
        <Action kind="main" act={apply}>
          Apply
        </Action>
      )}
    </>
  );
}

function wordsFor(step: ReviewedPlan['steps'][number]): string {
  const verb = step.type.replaceAll('-', ' ');
  switch (step.type) {
    case 'set-strict':
      return `turn strict ${step.strict ? 'on' : 'off'}`;
    case 'set-timeline':
      return step.keepMs === 0 ? 'turn the timeline off' : `keep the timeline for ${durationText(step.keepMs)}`;
    case 'change-topic':
      return `${verb}: ${step.topic} (${step.keys.join(', ')})`;
    case 'change-pipeline': {
      const what =
        step.formerly === undefined
          ? `${verb}: ${step.pipeline}`
          : `rename pipeline: ${step.formerly} to ${step.pipeline}`;
      return `${what} (${[...step.keys, ...(step.definition ?? [])].join(', ')})`;
    }
    default: {
      const { type: _, ...subject } = step;
      return `${verb}: ${Object.values(subject)}`;
    }
  }
}

function Settings({ inForce: { config, origins } }: { readonly inForce: InForce }): JSX.Element {
  const rows = Object.entries(config.ensemble).map(([name, value]) => {
    return { name, value: JSON.stringify(value), origin: origins[`ensemble.${name}`] ?? 'default' };
  });
  const [isWhole, setWhole] = useState(false);
  return (
    <>
      <h2>Ensemble settings</h2>
      <label class="check">
        <input type="checkbox" checked={isWhole} onChange={({ currentTarget }) => setWhole(currentTarget.checked)} />
        <span>Show defaults</span>
      </label>
      <Table
        caption="Ensemble settings"
        stacks
        heads={['Setting', 'Value', 'From']}
        rows={rows
          .filter(({ origin }) => isWhole || origin !== 'default')
          .map(({ name, value, origin }) => [name, <code key="value">{value}</code>, origin])}
      />
    </>
  );
}
