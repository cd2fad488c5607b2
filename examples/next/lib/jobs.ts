/** The app. You can import it anywhere: it opens nothing before its first call. */

import { defineApp } from 'threadkeeper';
import { order } from '@/lib/order';

export const app = defineApp({ handlers: [order] });
