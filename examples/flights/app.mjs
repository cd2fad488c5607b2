/** The tables, and the questions that the board asks. All data is in ./data, and survives a crash. */

import { defineApp } from 'threadkeeper';
import { defineTable } from 'threadkeeper/plugin';

const flights = defineTable('flights', {
  rows: 'latest',
  columns: { destination: 'text', plane: 'text', scheduled: 'time', delay: 'integer' },
  indexes: [['delay']],
  summaries: { by_plane: { by: ['plane'], sum: ['delay'] } },
});
const planes = defineTable('planes', { rows: 'latest', columns: { maker: 'text', seats: 'integer' } });

export const app = defineApp({ tables: [flights, planes] });

/** Each is a live query. It follows both sides of its join. */
export const BOARD = {
  delayed: app.query$`
    select flights.key flight, destination, local_time(scheduled, 'America/New_York') departs, delay, maker
    from flights left join planes on planes.key = plane
    where delay > 0 order by delay desc, flight limit 10`,
  // It reads a row for each plane, however many flights there are.
  makers: app.query$`
    select maker, sum(count) flights, sum(count * seats) seats, round(1.0 * sum(delay) / sum(delay_count), 1) delay
    from by_plane left join planes on planes.key = plane
    group by maker order by flights desc, maker`,
};
