/** Threadkeeper's web page, behind your own login. */

import { app } from '@/lib/jobs';
import { isAdmin } from '@/lib/login';

export const GET = app.page({ base: '/admin/jobs', authorize: isAdmin });
export const POST = GET;
