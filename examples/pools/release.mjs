/** The light workflow. It mostly waits for its children, and does not know where they run. */

import { defineWorkflow } from 'threadkeeper/workflow';
import { name } from './config.mjs';
import { encode } from './encode.mjs';

const HEIGHTS = [480, 1080];

export const release = defineWorkflow({
  name: 'release',
  async run({ data: { video } }, { child, step }) {
    const files = await Promise.all(HEIGHTS.map((height) => child(`${height}p`, encode, { video, height })));
    const announcedOn = await step('announce', () => {
      console.log(`${video} is ready`);
      return name;
    });
    return { files, announcedOn };
  },
});
