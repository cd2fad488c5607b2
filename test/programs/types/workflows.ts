/** A user's typed workflows. types.test.ts compiles this as it is, and once for each mistake. */

import type { CloudEvent, ReplyInitOf, StandardSchema, TopicRef } from 'threadkeeper/plugin';
import {
  defineWorkflow,
  type ProvidedContext,
  type RunPlugin,
  type RunsHandle,
  type RunsRuntime,
  runsOf,
  type TypedContext,
  type WorkflowOptions,
} from 'threadkeeper/workflow';

declare const app: RunsRuntime;
declare const events: {
  readonly comment: StandardSchema<string>;
  readonly due: StandardSchema<string, Date>;
  readonly closed: StandardSchema<undefined>;
};

interface Round {
  readonly month: number;
}

const waitForAny = ({ waitFor }: ProvidedContext) => waitFor('any');
const waitForDue = async ({ waitFor }: TypedContext<typeof events>) => (await waitFor('due')).data.getTime();
const nextRound = ({ continueAsNew }: ProvidedContext<undefined, Round>) => continueAsNew({ month: 2 });

const digest = defineWorkflow({
  name: 'digest',
  version: 1,
  events,
  async run({ data }: { data: Round }, context) {
    await Promise.all([waitForAny(context), waitForDue(context)]);
    const comment = await context.waitFor('comment', { timeoutMs: 1000 });
    if (data.month === 1) return nextRound(context);
    return comment?.data.trim() ?? context.continueAsNew({ month: 3 });
  },
  onFailure: (_error, { data }) => data.month,
});

export async function talk(): Promise<RunsHandle<Round, string>> {
  const digests = runsOf(app, digest);
  await digests.start({ month: 1 });
  await digests.send('ada', 'comment', 'hello', { id: 'one', start: { data: { month: 4 } } });
  await digests.send('ada', 'due', '2030-01-01');
  await digests.send('ada', 'closed');
  return digests;
}

/** These compiled before a workflow could infer its data from an annotation. */
export const earlierPrograms = {
  wholeEvent(run: (event: CloudEvent & { data: Round }) => Promise<void>) {
    return runsOf(app, defineWorkflow({ name: 'w', run })).start(null);
  },
  anyEvent() {
    const workflow = defineWorkflow({ name: 'w', run: (_event, { waitFor }) => waitFor<number>('any') });
    return runsOf(app, workflow).send('ada', 'other');
  },
  /** The comparison with the last release skips the context of `run`, whose type is conditional. */
  wholeContext: (options: StandardSchema<string>, input: StandardSchema<Round>) =>
    defineWorkflow({
      name: 'w',
      options,
      input,
      async run({ data }, context) {
        context satisfies ProvidedContext<string, Round>;
        context.log.error(context.options.trim());
        await context.step('log', ({ log }) => log.error('text'));
        return context.continueAsNew(data) satisfies never;
      },
    }),
  genericData<Data>(input: StandardSchema<Data>, run: (event: { data: Data }) => Promise<void>): RunPlugin<Data> {
    return defineWorkflow({ name: 'w', input, run });
  },
  genericInput: <Input extends StandardSchema>(options: WorkflowOptions<string, undefined, Input>) =>
    defineWorkflow(options),
  genericTopic: <Topic extends TopicRef>(
    definition: WorkflowOptions<Topic, undefined, undefined, ReplyInitOf<Topic>>,
  ) => defineWorkflow(definition),
};
