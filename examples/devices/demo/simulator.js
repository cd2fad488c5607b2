/** Twelve fridges that publish their temperature each second. In turn, each has its door left open, and loses its network. */

import { randomUUID } from 'node:crypto';
import mqtt from 'mqtt';
import { definePlugin, fields, text } from 'threadkeeper/plugin';

const NAMES = ['bakery', 'dairy', 'deli', 'drinks', 'fish', 'produce'].flatMap((aisle) => [`${aisle}-1`, `${aisle}-2`]);
const CYCLE_SECONDS = 120;

export default definePlugin({
  name: 'simulator',
  options: fields({ url: text() }),
  apply({ hooks, log }, { url }) {
    const fridges = NAMES.map((name, index) => ({ name, celsius: 4, second: index * 50 }));
    let client;
    let timer;
    hooks.start.tap(() => {
      client = mqtt.connect(url).on('error', ({ message }) => log.warn(`the simulator cannot publish: ${message}`));
      timer = setInterval(() => {
        for (const fridge of fridges) tick(fridge, client);
      }, 1000);
    });
    hooks.stop.tap(() => {
      clearInterval(timer);
      client?.end(true);
    });
  },
});

function tick(fridge, client) {
  fridge.second = (fridge.second + 1) % CYCLE_SECONDS;
  const isOpen = fridge.second < 20;
  const isSilent = fridge.second > 65 && fridge.second < 82;
  fridge.celsius += ((isOpen ? 12 : 4) - fridge.celsius) * 0.15 + (Math.random() - 0.5) * 0.8;
  if (isSilent || !client.connected) return;
  const reading = { id: randomUUID(), celsius: Number(fridge.celsius.toFixed(1)) };
  client.publish(`devices/${fridge.name}/readings`, JSON.stringify(reading), { qos: 1 });
}
