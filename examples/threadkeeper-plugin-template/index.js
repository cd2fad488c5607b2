/**
 * The plugin: its name, its options and its steps. Threadkeeper loads this file on the main thread and on each thread that runs the
 * handler, so start nothing here.
 */

import { definePlugin, fields, text } from 'threadkeeper/plugin';
import alarm from './steps/alarm.js';
import smooth from './steps/smooth.js';
import thermometer from './steps/thermometer.js';

export default definePlugin({
  name: 'threadkeeper-plugin-template',
  // For plugins that require this one.
  version: '1.0.0',
  // The versions of Threadkeeper that it works with; others refuse to load it. The same range as in `peerDependencies`.
  engine: '^0.3.0',
  // Options of the plugin itself: `"plugins": [["threadkeeper-plugin-template", { … }]]`.
  options: fields({ station: text('home') }),
  apply(host, { station }) {
    for (const step of [thermometer(station), smooth, alarm(station)]) step.apply(host);
  },
});
