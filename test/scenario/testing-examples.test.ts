/** The examples in the manual of door ./testing and of the client that reads in the calling thread, each with an ensemble and a topology of its own. */

import * as door from '../../runtime/app/testing.ts';
import { doorExamples } from '../support/doc-examples.ts';

/** What the manual of `TestTopology` says of `topology`. */
const PIPELINES = [
  {
    name: 'ship',
    topic: 'orders',
    handler: {
      use: 'forward',
      options: { topic: 'shipped' },
      retry: { attempts: 3, delayMs: 100, maxDelayMs: 1000, jitter: 0 },
    },
  },
  { name: 'shipped', topic: 'shipped' },
];

doorExamples(
  {
    name: './testing',
    path: 'runtime/app/testing.ts',
    documents: ['runtime/app/calls/operations/', 'runtime/app/testing', 'runtime/testing/', 'runtime/client/local/'],
  },
  {
    start: async () => {},
    stop: async () => {},
    open: async (_index, code) => {
      const uses = (name: string) => new RegExp(`(?<!const )\\b${name}\\.`).test(code);
      const ensemble =
        uses('ensemble') || uses('client')
          ? await door.startTestEnsemble({
              kafka: /\.kafka\.|KafkaRequest/.test(code),
              registry: code.includes('.registry.'),
            })
          : undefined;
      const topology = uses('topology') ? await door.testTopology({ pipelines: PIPELINES }) : undefined;
      const close = async (): Promise<void> => {
        await topology?.close();
        await ensemble?.close();
      };
      return { names: { ...door, ensemble, client: ensemble?.client(), topology }, address: '', close };
    },
  },
);
