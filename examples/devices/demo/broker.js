/** Runs a `mosquitto` for as long as the program runs, so that the demo needs no second terminal. */

import { join } from 'node:path';
import { definePlugin, fields, number } from 'threadkeeper/plugin';
import { LocalBroker } from 'threadkeeper-plugin-mqtt/local-broker';

export default definePlugin({
  name: 'demo-broker',
  options: fields({ port: number({ min: 1, max: 65_535, whole: true }) }),
  apply({ hooks }, { port }) {
    const broker = new LocalBroker(join(import.meta.dirname, '../broker-data'), port);
    hooks.init.tap(() => broker.start());
    hooks.stop.tap(() => broker.stop());
  },
});
