/** Makes up a day of flights, and then keeps delaying, cancelling and restoring them. */

import { randomInt } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';

const FLIGHTS = 1000;
const PLANES = 60;
const MODELS = [
  { maker: 'Airbus', seats: 180 },
  { maker: 'Boeing', seats: 160 },
  { maker: 'Embraer', seats: 76 },
];
const DESTINATIONS = ['Atlanta', 'Boston', 'Chicago', 'Denver', 'Miami', 'Seattle', 'Toronto'];

const row = (partitionkey, data) => ({ type: 'row', partitionkey, data });
const plane = (n) => row(`N${100 + n}`, MODELS[randomInt(MODELS.length)]);

function flight(n) {
  const midnight = Temporal.Now.zonedDateTimeISO('America/New_York').startOfDay();
  return row(`TK${1000 + n}`, {
    destination: DESTINATIONS[n % DESTINATIONS.length],
    plane: `N${100 + (n % PLANES)}`,
    scheduled: midnight.add({ minutes: 360 + n }).epochMilliseconds,
    delay: randomInt(1 + randomInt(180)),
  });
}

export async function simulate(app) {
  await app.publish('planes', [...Array(PLANES).keys()].map(plane));
  await app.publish('flights', [...Array(FLIGHTS).keys()].map(flight));
  for (;;) {
    await pause(500);
    const worst = await app.query('select key from flights order by delay desc limit 10');
    if (worst.length > 0 && randomInt(8) === 0)
      await app.publish('flights', row(worst[randomInt(worst.length)].key, null));
    await app.publish(
      'flights',
      Array.from({ length: 10 }, () => flight(randomInt(FLIGHTS))),
    );
  }
}
