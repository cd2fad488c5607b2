/** A znode with its children, in pages, now or at a past moment. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Changes, type Children, stream } from './api.js';
import { FoldedLock } from './lock.js';
import { useAnswer } from './requests.js';
import { go, linkTo, useAddress, type ViewProps } from './route.js';
import { Badge, Button, bytesText, Field, Form, Heading, Pending, Problem, Table, timeText, When } from './widgets.js';
import { isEphemeral, ZnodeDetails } from './znode.js';
import { childOf } from './znode-changes.js';

const PAGE = 100;

export function TreeView({ params }: ViewProps): JSX.Element {
  const path = params.path ?? '/';
  const at = wholeNumberIn(params.at);
  return (
    <>
      <Heading title="Znodes" />
      <Problem
        text={at === null && params.at ? `${params.at} is not a time in milliseconds, so this is the present.` : null}
      />
      <Breadcrumbs path={path} at={at} />
      <PastSlider path={path} at={at} />
      <Search key={path} path={path} />
      <div class="columns">
        <section aria-label="Children">
          <ChildList key={path} path={path} at={at} />
        </section>
        <section aria-label="Znode">
          <ZnodeDetails key={`${path} ${at}`} path={path} at={at} />
        </section>
      </div>
      {at !== null && <ChangesSince path={path} at={at} />}
    </>
  );
}

/** Null for anything else that an address may have. A date can hold 15 digits. */
function wholeNumberIn(text = ''): number | null {
  return /^\d{1,15}$/.test(text) ? Number(text) : null;
}

function Breadcrumbs({ path, at }: { readonly path: string; readonly at: number | null }): JSX.Element {
  const names = path.split('/').filter((name) => name !== '');
  return (
    <ol class="crumbs" aria-label="Path">
      <li>
        <a href={linkTo('tree', { path: '/', at })}>/</a>
      </li>
      {names.map((name, index) => {
        const to = `/${names.slice(0, index + 1).join('/')}`;
        return (
          <li key={to}>
            <a href={linkTo('tree', { path: to, at })} aria-current={to === path ? 'location' : undefined}>
              {name}
            </a>
          </li>
        );
      })}
    </ol>
  );
}

function ChildList({ path, at }: { readonly path: string; readonly at: number | null }): JSX.Element {
  const [first, setFirst] = useAddress('from');
  const from = wholeNumberIn(first) ?? 0;
  const setFrom = (to: number): void => setFirst(to > 0 ? String(to) : '');
  const [filter, setFilter] = useAddress('filter');
  const [isUnfolded, setUnfolded] = useState(false);
  const question = { path, from, limit: PAGE, ...(at === null ? {} : { at }), ...(filter === '' ? {} : { filter }) };
  const { answer, problem } = useAnswer<Children>('znodes.children', question, { everyMs: at === null ? 2000 : 0 });
  const find = (text: string): void => {
    setFilter(text);
    setFrom(0);
  };
  if (answer?.lock && !isUnfolded) return <FoldedLock line={answer.lock} onUnfold={() => setUnfolded(true)} />;
  return (
    <>
      <h2>Children {answer !== null && <span class="quiet">{answer.total.toLocaleString()}</span>}</h2>
      <Pending answer={answer} problem={problem} />
      {answer !== null && (answer.total > PAGE || filter !== '') && (
        <Field label="Filter by name" type="search" value={filter} onValue={find} />
      )}
      {answer !== null && (
        <Table
          caption={`Children of ${path}`}
          heads={at === null ? ['Name', 'Data', 'Children', 'Changed'] : ['Name']}
          numbers={[1, 2]}
          empty="None."
          keys={answer.children.map(({ name }) => name)}
          rows={answer.children.map(({ name, stat }) => {
            const link = (
              <a key="name" href={linkTo('tree', { path: childOf(path, name), at })}>
                {name}
              </a>
            );
            if (at !== null) return [link];
            return [
              <>
                {link} {stat !== null && isEphemeral(stat.ephemeralOwner) && <Badge tone="quiet">ephemeral</Badge>}
              </>,
              stat === null ? 'gone' : bytesText(stat.dataLength),
              stat?.numChildren.toLocaleString() ?? '',
              <When key="changed" ms={stat?.mtime ?? null} />,
            ];
          })}
        />
      )}
      {answer !== null && (answer.matching > PAGE || from > 0) && (
        <p class="pages">
          <button type="button" disabled={from === 0} onClick={() => setFrom(from - PAGE)}>
            Previous
          </button>{' '}
          {(from + 1).toLocaleString()} to {Math.min(from + PAGE, answer.matching).toLocaleString()} of{' '}
          {answer.matching.toLocaleString()}{' '}
          <button type="button" disabled={from + PAGE >= answer.matching} onClick={() => setFrom(from + PAGE)}>
            Next
          </button>
        </p>
      )}
    </>
  );
}

type Piece = { readonly type: 'match'; readonly path: string } | { readonly type: 'end'; readonly isWhole: boolean };

function Search({ path }: { readonly path: string }): JSX.Element {
  const [text, setText] = useAddress('search');
  const [found, setFound] = useState<readonly string[] | null>(null);
  const [isWhole, setWhole] = useState(true);
  const search = async (): Promise<void> => {
    const paths: string[] = [];
    setFound([]);
    for await (const piece of stream<Piece>('znodes.search', { path, text }, new AbortController().signal)) {
      if (piece.type === 'end') setWhole(piece.isWhole);
      else if (paths.push(piece.path) % 20 === 1) setFound([...paths]);
    }
    setFound(paths);
  };
  // You have come back to a search.
  const [isResumed] = useState(text !== '');
  useEffect(() => {
    if (isResumed) search().catch(() => setFound(null));
  }, []);
  return (
    <details class="search" open={isResumed}>
      <summary>Search below {path}</summary>
      <Form>
        <Field label="Filter by name" type="search" value={text} onValue={setText} />
        <Button kind="main" run={search} disabled={text === ''}>
          Search
        </Button>
      </Form>
      {found !== null && (
        <Table
          caption="Znodes that were found"
          heads={[`${found.length} found${isWhole ? '' : ', and there are more'}`]}
          empty="None."
          rows={found.map((one) => [
            <a key="path" href={linkTo('tree', { path: one })}>
              {one}
            </a>,
          ])}
        />
      )}
    </details>
  );
}

const RANGES: Readonly<Record<string, number>> = {
  'ten minutes': 600_000,
  hour: 3_600_000,
  day: 86_400_000,
  week: 604_800_000,
};
const STEPS = 1000;

/** A slider from now back to the start of the chosen range. */
function PastSlider({ path, at }: { readonly path: string; readonly at: number | null }): JSX.Element {
  const [range, setRange] = useState('hour');
  const spanMs = RANGES[range] ?? 0;
  const now = Date.now();
  const step = at === null ? STEPS : Math.max(0, Math.round(STEPS * (1 - (now - at) / spanMs)));
  const slide = (to: number): void => {
    go('tree', { path, at: to >= STEPS ? null : Math.round(now - spanMs * (1 - to / STEPS)) });
  };
  return (
    <fieldset class="past">
      <legend>{at === null ? 'Now' : <When ms={at} />}</legend>
      <label class="wide">
        <span class="hidden">Moment</span>
        <input
          type="range"
          min={0}
          max={STEPS}
          value={step}
          aria-valuetext={at === null ? 'now' : timeText(at)}
          onChange={({ currentTarget }) => slide(Number(currentTarget.value))}
        />
      </label>
      <Field label="Range" value={range} onValue={setRange} list={Object.keys(RANGES)} />
      {at !== null && <a href={linkTo('tree', { path })}>Back to now</a>}
    </fieldset>
  );
}

function ChangesSince({ path, at }: { readonly path: string; readonly at: number }): JSX.Element {
  const { answer, problem } = useAnswer<Changes>('znodes.changes', { path, from: at });
  return (
    <section>
      <h2>Changed since then {answer !== null && <span class="quiet">{answer.total.toLocaleString()}</span>}</h2>
      <Pending answer={answer} problem={problem} />
      {answer !== null && (
        <Table
          caption={`What has changed at and below ${path}`}
          heads={['Znode', 'Change', 'Last', 'Session']}
          empty="Nothing has changed."
          rows={answer.changes.map((change) => [
            <a key="path" href={linkTo('tree', { path: change.path, at: change.type === 'deleted' ? at : null })}>
              {change.path}
            </a>,
            change.type,
            <When key="time" ms={change.by.time} />,
            change.by.session ?? '',
          ])}
        />
      )}
    </section>
  );
}
