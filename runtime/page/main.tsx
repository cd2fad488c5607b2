/** The page: navigation, the health of the process, and the view that the address names. */

import { type JSX, render } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Dashboard } from '#runtime/app/api/page-server/dashboard.js';
import { IsReadOnly, OnWarnings, Warnings } from './action.js';
import { summaryOf } from './health.js';
import { Icon, type IconName } from './icons.js';
import { KeySearch } from './key-search.js';
import { PipelinesView } from './pipelines.js';
import { LogView, ReplicasView } from './process.js';
import { useAnswer } from './requests.js';
import { linkTo, useRoute, type ViewProps } from './route.js';
import { TopicsView } from './topics.js';
import { Heading, ignoreStrayClicks, Loading, Problem } from './widgets.js';

interface ViewEntry {
  readonly name: IconName;
  readonly title: string;
  readonly View: (props: ViewProps) => JSX.Element;
}

const ConfigView = lazy(async () => (await import('./config.js')).ConfigView);
const GroupsView = lazy(async () => (await import('./groups.js')).GroupsView);
const KeyView = lazy(async () => (await import('./key.js')).KeyView);
const LettersView = lazy(async () => (await import('./letters.js')).LettersView);
const PipelineView = lazy(async () => (await import('./pipeline.js')).PipelineView);
const RunsView = lazy(async () => (await import('./runs.js')).RunsView);
const SchedulesView = lazy(async () => (await import('./schedules.js')).SchedulesView);
const SchemasView = lazy(async () => (await import('./schemas.js')).SchemasView);
const SessionsView = lazy(async () => (await import('./sessions.js')).SessionsView);
const TablesView = lazy(async () => (await import('./sql-tables.js')).TablesView);
const TreeView = lazy(async () => (await import('./tree.js')).TreeView);

const SECTIONS: Readonly<Record<string, readonly ViewEntry[]>> = {
  Events: [
    { name: 'pipelines', title: 'Pipelines', View: PipelinesOrOne },
    { name: 'runs', title: 'Runs', View: RunsView },
    { name: 'topics', title: 'Topics', View: TopicsView },
    { name: 'tables', title: 'SQL tables', View: TablesView },
    { name: 'groups', title: 'Consumer groups', View: GroupsView },
    { name: 'letters', title: 'Dead letters', View: LettersView },
    { name: 'schemas', title: 'Schemas', View: SchemasView },
    { name: 'schedules', title: 'Schedules', View: SchedulesView },
  ],
  ZooKeeper: [
    { name: 'tree', title: 'Znodes', View: TreeView },
    { name: 'sessions', title: 'Sessions', View: SessionsView },
    { name: 'replicas', title: 'Replicas', View: ReplicasView },
  ],
  Process: [
    { name: 'config', title: 'Configuration', View: ConfigView },
    { name: 'log', title: 'Log', View: LogView },
  ],
};

function Page(): JSX.Element {
  const { view, params } = useRoute();
  const { answer: dashboard, problem, again } = useAnswer<Dashboard>('dashboard', {}, { everyMs: 2000 });
  const [warnings, setWarnings] = useState<readonly string[]>([]);
  const main = useRef<HTMLElement>(null);
  const entry = Object.values(SECTIONS).flatMap((entries) => entries.filter(({ name }) => name === view))[0];
  const { title, View } =
    entry ?? (view === 'key' ? { title: params.key ?? 'Key', View: KeyView } : { title: 'Not found', View: NotFound });
  const health = problem === null && dashboard !== null ? summaryOf(dashboard) : null;
  const isBad = problem !== null || health?.tone === 'bad';
  useEffect(() => {
    document.title = `${isBad ? '⚠ ' : ''}${title} · Threadkeeper`;
  }, [title, isBad]);
  return (
    <>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <nav aria-label="Views">
        <strong class="brand">
          <Icon name="brand" /> Threadkeeper
        </strong>
        <a class={`pulse ${health?.tone ?? 'quiet'}`} href={linkTo('pipelines')}>
          {health?.label ?? (problem === null ? 'Connecting' : 'Disconnected')}
        </a>
        <div class="links">
          {Object.entries(SECTIONS).map(([section, entries]) => [
            <span key={section}>{section}</span>,
            entries.map(({ name, title: text }) => (
              <a key={name} href={linkTo(name)} aria-current={name === view ? 'page' : undefined}>
                <Icon name={name} /> {text}
              </a>
            )),
          ])}
          {dashboard?.version !== undefined && <small>Version {dashboard.version}</small>}
        </div>
      </nav>
      <main ref={main} tabIndex={-1} class={problem === null ? '' : 'stale'}>
        <output class="lost">{problem !== null && `No updates: ${problem}. The page keeps trying.`}</output>
        <div class="warned" role="status">
          <Warnings texts={warnings} />
          {warnings.length > 0 && (
            <button type="button" class="small" onClick={() => setWarnings([])}>
              Dismiss
            </button>
          )}
        </div>
        {dashboard?.isReadOnly && <p class="quiet">This page is read-only, so it offers no changes.</p>}
        <KeySearch />
        <IsReadOnly.Provider value={dashboard?.isReadOnly === true}>
          <OnWarnings.Provider value={setWarnings}>
            <View key={view} dashboard={dashboard} refresh={again} params={params} />
          </OnWarnings.Provider>
        </IsReadOnly.Provider>
      </main>
    </>
  );
}

/** A view that loads when it is opened, so that the first one comes sooner. */
function lazy(load: () => Promise<ViewEntry['View']>): ViewEntry['View'] {
  return function Lazy(props) {
    const [loaded, setLoaded] = useState<Pick<ViewEntry, 'View'> | 'failed' | null>(null);
    useEffect(() => {
      load().then(
        (View) => setLoaded({ View }),
        () => setLoaded('failed'),
      );
    }, []);
    if (loaded === 'failed') return <Problem text="This view could not be loaded: reload the page." />;
    return loaded === null ? <Loading /> : <loaded.View {...props} />;
  };
}

function PipelinesOrOne(props: ViewProps): JSX.Element {
  const { name } = props.params;
  return name === undefined ? <PipelinesView {...props} /> : <PipelineView key={name} {...props} />;
}

function NotFound(): JSX.Element {
  return <Heading title="Not found" parent={{ title: 'Pipelines', href: linkTo('pipelines') }} />;
}

const place = document.getElementById('page');
if (place !== null) {
  place.textContent = '';
  ignoreStrayClicks();
  render(<Page />, place);
}
