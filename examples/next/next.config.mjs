export default { output: 'standalone', serverExternalPackages: ['threadkeeper'] };
