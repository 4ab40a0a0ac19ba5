import { type CommandGroups, listCoreCommands, runProgram } from '../tools/cli/program.ts';

/** The executable. It contains the Maelstrom node, and loads the code of any other command when that is named. */

const SERVER_COMMANDS: CommandGroups = {
  'Serve keys and durable actors:': {
    serve: {
      summary: 'serve keys and durable actors over HTTP: on Raft, on PostgreSQL, or as a conflict store',
      load: async () => (await import('../server/cli/serve.ts')).serveCommand,
      exits: true,
    },
    dev: {
      summary: 'run your machines with the console, and reload them on save',
      load: async () => (await import('../server/cli/dev.ts')).devCommand,
      exits: true,
    },
    actors: {
      summary: 'list, inspect, repair and delete actors, or check new code before a deploy',
      load: async () => (await import('../server/cli/actors.ts')).actorsCommand,
      exits: true,
    },
    admin: {
      summary: 'show or change the members of a running cluster',
      load: async () => (await import('../server/cli/admin.ts')).adminCommand,
    },
    backup: {
      summary: 'back up a running cluster to a file',
      load: async () => (await import('../server/cli/backup.ts')).backupCommand,
    },
    restore: {
      summary: 'restore a backup into an empty cluster',
      load: async () => (await import('../server/cli/backup.ts')).restoreCommand,
    },
  },
};

runProgram({ ...listCoreCommands(() => import('../server/cli/scenarios.ts')), ...SERVER_COMMANDS });
