/** Run by the build, after `bundles.ts`, so that a checkout's first start finds V8's code. If that fails, the build still succeeds. */

import { lookAtCache, runWarmCache } from '../cli/warm-cache.ts';

// After an edit, the next start adds what has changed.
if (!lookAtCache().isFilled) await runWarmCache();
