/** The app, which the server and the import share. All data is in ./data, and survives a crash. */

import { defineApp } from 'threadkeeper';
import { HITS_MAX } from './hits.mjs';
import { site } from './site.mjs';

// The topic drops the ids that it knows, so you can repeat an import that was interrupted.
const hits = { dedupeMs: 86_400_000, dedupeCount: HITS_MAX };

export const app = defineApp({ handlers: [site], config: { topics: { hits } } });
