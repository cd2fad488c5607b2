/** How each page of the API reference begins: with the few names that most users need. */

const MAIN_NAMES: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  threadkeeper: {
    defineApp: 'run handlers and workflows in your program',
    App: 'publish, request and observe events, and read and repair keys',
    EventInit: 'type an event that you publish',
    RequestError: 'find out why a request has failed',
    defineConfig: 'type a configuration module',
  },
  'threadkeeper/plugin': {
    defineHandler: 'write a handler, which reacts to events',
    defineGenerator: 'write a generator, which produces events',
    defineOperator: 'write an operator, which changes or filters events',
    definePropagator: "write a propagator, which stores and delivers a topic's events",
    definePlugin: 'write a plugin that taps hooks',
    PluginHooks: 'see when each hook is called',
    fields: "validate a plugin's options",
    StepContext: 'see what `create` and `generate` get: the log, the clock and the signal',
    Handling: 'see what a handler gets with its event',
    StatefulResult: 'see what a handler can return',
    defineTopic: "type and validate a topic's events",
    NonRetryableError: 'fail without a retry',
    UnavailableError: 'wait for a service without using an attempt',
  },
  'threadkeeper/workflow': {
    defineJob: 'write a job',
    defineWorkflow: 'write a workflow',
    runsOf: 'get the handle for the runs of a job or a workflow',
    RunsHandle: 'start, await, list, cancel and retry runs',
    ProvidedContext: 'run steps, wait, and start children',
    StepOptions: "set a step's retries, timeout and undo",
    WorkflowRun: "read a run's status and result",
  },
  'threadkeeper/streams': {
    definePipeline: 'write a pipeline as a chain of functions',
    From: 'read a topic, and say how its time passes',
    Stream: 'filter, map, join and write values',
    WindowedStream: 'aggregate the values of a window',
  },
  'threadkeeper/testing': {
    testTopology: 'run handlers and workflows on a virtual clock',
    TestTopology: 'publish events, advance time and inject failures',
    startTestEnsemble: 'start ZooKeeper and Kafka servers in a test',
  },
  'threadkeeper/client': {
    connectRuntime: 'publish, request and observe from another process',
    connect: 'connect to ZooKeeper',
    Client: 'read, write and watch znodes',
    InterProcessMutex: 'take a lock',
    LeaderLatch: 'elect a leader',
  },
  'threadkeeper/opentelemetry': { default: 'trace events: list this module in `plugins`' },
};

/**
 * Adds the table below the page's title.
 * @throws if the page lacks one of the names
 */
export function withIntroduction(page: string): string {
  const [title = '', ...rest] = page.split('\n');
  const names = MAIN_NAMES[title.replace('# ', '')];
  if (names === undefined) return page;
  const rows = Object.entries(names).map(([name, use]) => {
    const [, anchor] = new RegExp(`<a id="([^"]+)"></a>\n\n### ${name}(?:\\(\\))?\n`).exec(page) ?? [];
    if (anchor === undefined) throw new Error(`the page "${title}" has no export ${name}`);
    return `| [\`${name}\`](#${anchor}) | ${use} |`;
  });
  return [title, '', '| start with | to |', '|---|---|', ...rows, ...rest].join('\n');
}
