import { listCoreCommands, runProgram } from './program.ts';

/** Runs a command of the core or its tools from the sources, without a build: `npx tsx src/tools/cli/main.ts sim`. */
runProgram(listCoreCommands());
