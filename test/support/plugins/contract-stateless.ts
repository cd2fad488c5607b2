/** contract-handler.ts, without state. */

import { defineHandler } from '../../../core/hooks/define.ts';
import { contract } from './contract-handler.ts';

export default defineHandler(contract);
