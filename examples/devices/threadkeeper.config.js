/** The whole program: readings come from MQTT, a handler keeps each device's state, a window averages them, and a plugin serves the page. */

import { defineConfig } from 'threadkeeper';

const DAY_MS = 86_400_000;
const { MQTT_URL, PORT = 3000, DEMO_MQTT_PORT = 18830 } = process.env;
const url = MQTT_URL ?? `mqtt://127.0.0.1:${DEMO_MQTT_PORT}`;
const demo = [
  ['./demo/broker.js', { port: Number(DEMO_MQTT_PORT) }],
  ['./demo/simulator.js', { url }],
];

export default defineConfig({
  ensemble: { replicas: 1 },
  topics: {
    readings: { dedupeMs: DAY_MS, keepHandledMs: DAY_MS },
    alerts: { retentionMs: 7 * DAY_MS },
  },
  znodes: { '/devices/limits': '{"offlineMs":5000,"warmCelsius":8}' },
  plugins: [['./dashboard.js', { port: Number(PORT) }], ...(MQTT_URL === undefined ? demo : [])],
  pipelines: [
    {
      name: 'devices',
      topic: 'readings',
      generator: {
        use: 'threadkeeper-plugin-mqtt',
        options: { url, clientId: 'devices', filter: 'devices/+/readings', keyLevel: 1, id: 'data.id', batchMax: 500 },
      },
      handler: './devices.js',
    },
    {
      name: 'cold-chain',
      topic: 'readings',
      operators: [
        {
          use: 'window',
          options: { tumbling: { sizeMs: 10_000 }, aggregates: { celsius: { by: 'mean', of: 'data.celsius' } } },
        },
      ],
      handler: { use: './cold-chain.js', order: 'key' },
    },
  ],
});
