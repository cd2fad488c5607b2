/** The current configuration with its origins, its history, and rollback. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ConfigEntry, EntryHead } from '#runtime/app/config/live/config-entry.js';
import type { AppliedConfig, ConfigPlan } from '#runtime/app/config/live/live-config.js';
import { Action, Offer, type Send, Warnings } from './action.js';
import { ask } from './api.js';
import { useAnswer } from './requests.js';
import type { ViewProps } from './route.js';
import { Button, Dialog, Heading, Pending, Problem, Table, Text, TextArea, When } from './widgets.js';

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
    setSource({ content: JSON.parse(draft ?? '') });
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
          <p>{answer.file === null ? 'The process was started without a file.' : `From ${answer.file}.`}</p>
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
        heads={['Version', 'Time', 'By', 'Comment', 'Actions']}
        numbers={[0]}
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
          <Entry number={shown} before={entries.some(({ number }) => number === shown - 1) ? shown - 1 : null} />
        </Dialog>
      )}
    </>
  );
}

function Entry({ number, before }: { readonly number: number; readonly before: number | null }): JSX.Element {
  const entry = useAnswer<ConfigEntry>('config.entry', { number });
  const earlier = useAnswer<ConfigEntry>('config.entry', { number: before ?? number });
  if (entry.answer === null || earlier.answer === null) return <Problem text={entry.problem ?? earlier.problem} />;
  const [old, now] = [settingsOf(earlier.answer.config), settingsOf(entry.answer.config)];
  const changed = [...new Set([...old.keys(), ...now.keys()])].filter((path) => old.get(path) !== now.get(path));
  return (
    <>
      {before !== null && (
        <>
          <h3>Changes since version {before}</h3>
          <pre class="difference">
            {changed.map((path) => [
              old.has(path) && <del key={`-${path}`}>{`- ${path}: ${old.get(path)}\n`}</del>,
              now.has(path) && <ins key={`+${path}`}>{`+ ${path}: ${now.get(path)}\n`}</ins>,
            ])}
          </pre>
        </>
      )}
      <Text label="Configuration" text={JSON.stringify(entry.answer.config, null, 2)} />
    </>
  );
}

/** Each setting as JSON, by a path such as `pipelines.mail.handler.concurrency`. A pipeline goes by its name, which an insertion does not change. */
function settingsOf(value: unknown, path = '', found = new Map<string, string>()): ReadonlyMap<string, string> {
  const members = typeof value === 'object' && value !== null ? Object.entries(value) : [];
  if (members.length === 0 && path !== '') found.set(path, JSON.stringify(value));
  for (const [name, member] of members)
    settingsOf(member, path === '' ? name : `${path}.${(path === 'pipelines' && member?.name) || name}`, found);
  return found;
}

/** Shows the plan, and applies it once confirmed, unless the configuration has changed meanwhile. */
function Planned({ source, onApplied }: { readonly source: Source; readonly onApplied: () => void }): JSX.Element {
  const { answer, problem } = useAnswer<ConfigPlan>('config.plan', source);
  if (answer === null) return problem === null ? <p>Planning…</p> : <Problem text={problem} />;
  const { steps, refusals, restart, number, warnings = [] } = answer;
  const apply = async (send: Send): Promise<void> => {
    await send<AppliedConfig>('config.apply', { ...source, expected: number, comment: 'from the page' });
    onApplied();
  };
  return (
    <>
      {refusals.map(({ key, expected, found }) => (
        <Problem key={key} text={`${key}: expected ${expected}, found ${found}`} />
      ))}
      {steps.length === 0 && refusals.length === 0 && <p>This configuration is already running.</p>}
      <ul>
        {steps.map((step) => (
          <li key={JSON.stringify(step)}>{wordsFor(step)}</li>
        ))}
      </ul>
      <div class="consequence">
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

function wordsFor({ type, ...what }: ConfigPlan['steps'][number]): string {
  return `${type.replaceAll('-', ' ')}: ${Object.values(what).flat().join(', ')}`;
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
        heads={['Setting', 'Value', 'From']}
        rows={rows
          .filter(({ origin }) => isWhole || origin !== 'default')
          .map(({ name, value, origin }) => [name, <code key="value">{value}</code>, origin])}
      />
    </>
  );
}
