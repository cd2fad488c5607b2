/** The current configuration with its origins, its history, and rollback. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ConfigEntry, EntryHead } from '#runtime/app/config/live/config-entry.js';
import type { AppliedConfig, ConfigPlan } from '#runtime/app/config/live/live-config.js';
import { ask } from './api.js';
import { useAnswer } from './requests.js';
import type { ViewProps } from './route.js';
import { Action, Dialog, Heading, Pending, Problem, Table, Text, TextArea, When } from './widgets.js';

interface InForce {
  readonly file: string | null;
  readonly config: { readonly ensemble: Readonly<Record<string, unknown>> };
  readonly origins: Readonly<Record<string, string>>;
  readonly said: unknown;
  readonly hidden: readonly (readonly string[])[];
}

/** The configuration to apply: new content, an earlier number, or the file as it is now. */
type Source = Readonly<Record<string, unknown>>;

export function ConfigView(_: ViewProps): JSX.Element {
  const inForce = useAnswer<InForce>('config.show');
  const history = useAnswer<readonly EntryHead[]>('config.history');
  const [source, setSource] = useState<Source | null>(null);
  const [draft, setDraft] = useState<string | null>(null);
  const { answer } = inForce;
  const said = JSON.stringify(answer?.said, null, 2);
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
          <p>
            {answer.hidden.length === 0 && draft === null && (
              <button type="button" onClick={() => setDraft(said)}>
                Edit
              </button>
            )}{' '}
            {draft !== null && (
              <Action kind="main" act={async () => setSource({ content: JSON.parse(draft) })}>
                Plan the change
              </Action>
            )}{' '}
            {answer.file !== null && (
              <button type="button" onClick={() => setSource({})}>
                Apply the file again
              </button>
            )}
          </p>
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
  const last = Math.max(0, ...entries.map(({ number }) => number));
  return (
    <>
      <Table
        caption="Configurations that were applied"
        heads={['Version', 'Time', 'By', 'Comment', 'Actions']}
        numbers={[0]}
        rows={entries
          .toSorted((a, b) => b.number - a.number)
          .map(({ number, time, author, comment }) => [
            number,
            <When key="time" ms={Date.parse(time)} />,
            author,
            comment,
            <span key="actions">
              <button type="button" onClick={() => setShown(number)}>
                Show<span class="hidden"> version {number}</span>
              </button>{' '}
              {number !== last && (
                <button type="button" onClick={() => onBack(number)}>
                  Roll back<span class="hidden"> to version {number}</span>
                </button>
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
  const textOf = ({ answer }: typeof entry): readonly string[] =>
    JSON.stringify(answer?.config ?? {}, null, 2).split('\n');
  if (entry.answer === null || earlier.answer === null) return <Problem text={entry.problem ?? earlier.problem} />;
  const known = new Set(textOf(earlier));
  const present = new Set(textOf(entry));
  const gone = textOf(earlier).filter((line) => !present.has(line));
  return (
    <>
      {before !== null && (
        <>
          <h3>Changes since version {before}</h3>
          <pre class="difference">
            {gone.map((line) => (
              <del key={line}>{`- ${line}\n`}</del>
            ))}
            {textOf(entry)
              .filter((line) => !known.has(line))
              .map((line) => (
                <ins key={line}>{`+ ${line}\n`}</ins>
              ))}
          </pre>
        </>
      )}
      <Text label="Configuration" text={textOf(entry).join('\n')} />
    </>
  );
}

/** Shows the plan, and applies it once confirmed, unless the configuration has changed meanwhile. */
function Planned({ source, onApplied }: { readonly source: Source; readonly onApplied: () => void }): JSX.Element {
  const { answer, problem } = useAnswer<ConfigPlan>('config.plan', source);
  if (answer === null) return problem === null ? <p>Planning…</p> : <Problem text={problem} />;
  const { steps, refusals, restart, number, warnings = [] } = answer;
  const apply = async (): Promise<void> => {
    await ask<AppliedConfig>('config.apply', { ...source, expected: number, comment: 'from the page' });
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
      {warnings.map((text) => (
        <p key={text} class="warning">
          {text}
        </p>
      ))}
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
