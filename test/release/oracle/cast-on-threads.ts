/** The module from which worker threads get a plan's definitions. */

import { getEnvironmentData } from 'node:worker_threads';
import { importEntry } from '../../support/releases.ts';
import { unchecked } from '../../support/unchecked.ts';
import type { Build } from './build.ts';
import { castOf, SCRIPT, type Script } from './cast.ts';

const script = unchecked<Script>(getEnvironmentData(SCRIPT));
const plugin = await importEntry<Build['plugin']>(script.root, './plugin');
const streams = await importEntry<Build['streams']>(script.root, './streams');

export default castOf({ plugin, streams }, script).handlers;
