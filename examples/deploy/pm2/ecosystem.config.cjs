// Start: pm2 start ecosystem.config.cjs. Deploy: pm2 reload shop.
module.exports = {
  apps: [
    {
      name: 'shop',
      script: 'server.mjs',
      cwd: __dirname,
      exec_mode: 'cluster',
      instances: 2,
      // A smaller young generation saves memory under load. docs/limits.md says when to add --max-old-space-size.
      node_args: '--max-semi-space-size=8',
      // pm2 stops an old instance when the new one is ready, or after this long in any case.
      wait_ready: true,
      listen_timeout: 120_000,
      // By default pm2 kills an instance 1.6 s after SIGINT, while its handlers may still run.
      kill_timeout: 90_000,
    },
  ],
};
