/** Starts the app with the server, so that timers fire before the first request. */

export async function register() {
  if (process.env.NEXT_RUNTIME === 'nodejs') await (await import('@/lib/jobs')).app.start();
}
