// The soak preloads this file in each node and executor. SIGUSR2 then starts a full garbage collection.
require('node:v8').setFlagsFromString('--expose-gc');
const collectGarbage = require('node:vm').runInNewContext('gc');
process.on('SIGUSR2', () => collectGarbage());
