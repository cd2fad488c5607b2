/** Two kept tables: each area's last six hours, with their history, and each region's latest earthquake. */

import { definePipeline } from 'threadkeeper/streams';

const HOUR = 1000; // the demo replays an hour in each second
const AREAS = { Alaska: 'Alaska', CA: 'California', California: 'California' };

export default definePipeline('dashboard', (from) => {
  // A restart begins the week again, and no window may count an earthquake twice.
  const quakes = from('arrivals').dedupe({ by: ({ id }) => id, withinMs: 6 * HOUR });

  const areas = quakes
    .keyBy(({ region }) => AREAS[region] ?? 'Elsewhere')
    .window({ hopping: { sizeMs: 6 * HOUR, everyMs: HOUR } })
    .aggregate({
      earthquakes: { by: 'count' },
      strongest: { by: 'max', of: ({ mag }) => mag },
      places: { by: 'top', of: ({ place }) => place.replace(/^\d+km \w+ of /, ''), max: 3 },
    })
    .keep({ name: 'areas', historyMs: 48 * HOUR });

  return [areas, quakes.keep({ name: 'latest' })];
});
