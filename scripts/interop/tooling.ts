import assert from 'node:assert/strict';
import { checkReload, PLAIN_POLL, POLL, readBlock, startNode, vote } from './application.ts';
import { eventually, type Recipe } from './workspace.ts';

const CLIENT_TEST = `const { connect } = require('actorum/client');
test('sends and receives a date', async () => {
  const cluster = connect([process.env.CLUSTER_URL]);
  const input = { at: new Date(5) };
  expect((await cluster.actor('note', 'n').create({ input })).context).toStrictEqual(input);
  cluster.close();
});`;

const NODE_TEST = `import { startNode } from 'actorum/node';
import { startTestNode } from 'actorum/testing';
import { poll } from './poll.mjs';
test.each([[startTestNode, {}], [startNode, { dataDir: 'data', http: '127.0.0.1:0' }]])('%p', async (start, options) => {
  const node = await start({ ...options, actors: { poll } });
  await node.send('poll', 'p', { type: 'VOTE' });
  expect((await node.send('poll', 'p', { type: 'VOTE' })).context).toEqual({ votes: 2 });
  await node.stop();
});`;

export const jest: Recipe = {
  packages: ['jest@30.5.2'],
  async run(workspace) {
    workspace.write('poll.mjs', PLAIN_POLL);
    workspace.write(
      'note.cjs',
      "exports.note = require('xstate').createMachine({ context: ({ input }) => input });",
    );
    const { url } = await startNode(workspace, 'actorum serve --actors note.cjs');
    const runTest = (name: string, text: string) =>
      workspace.run('jest', ['--testTimeout=60000', workspace.write(name, text)]);
    workspace.env = { CLUSTER_URL: url };
    await workspace.check('the client needs no configuration', () => runTest('client.test.js', CLIENT_TEST));
    workspace.env = { NODE_OPTIONS: '--experimental-vm-modules' };
    await workspace.check('nodes run with the flag for ES modules', () =>
      runTest('node.test.mjs', NODE_TEST),
    );
  },
};

export const pnpm: Recipe = {
  packages: ['pnpm@12.31.0'],
  async run(workspace) {
    await workspace.check(
      'the application of "actorum new app" installs, builds and passes its test',
      async () => {
        await workspace.run('actorum', ['new', 'app']);
        for (const command of ['install', 'build', 'test'])
          await workspace.run('pnpm', ['--dir=app', command]);
      },
    );

    await workspace.check(
      '"actorum dev" reloads a machine from the sources of a workspace package',
      async () => {
        const settings = readBlock('actors/embedding.md', 'allowBuilds');
        const dependencies = {
          actorum: `file:${workspace.settings.tarball}`,
          machines: 'workspace:*',
          xstate: '5.33.4',
        };
        workspace.write('pnpm-workspace.yaml', `${settings}packages: [machines]\n`);
        workspace.write('package.json', JSON.stringify({ type: 'module', dependencies }));
        workspace.write('machines/package.json', JSON.stringify({ name: 'machines', exports: './poll.ts' }));
        workspace.write('machines/poll.ts', POLL);
        workspace.write('actors.ts', "export { poll } from 'machines';");
        await workspace.run('pnpm', ['install']);
        const { url } = await startNode(workspace, 'actorum dev actors.ts');
        await checkReload(workspace, url, 'machines/poll.ts');
      },
    );
  },
};

/** Runs the commands of the Dockerfile without a container. The workspace stands for its working directory. */
export const deploy: Recipe = {
  async run(workspace) {
    const dockerfile = readBlock('run-as-a-service.md', 'ENTRYPOINT');
    const [, install = ''] = /^RUN (npm .*?) &&/m.exec(dockerfile) ?? [];
    const [, entrypoint = ''] = /^ENTRYPOINT (.*)/m.exec(dockerfile) ?? [];
    await workspace.run('sh', ['-c', install.replace('/tmp/actorum-*.tgz', workspace.settings.tarball)]);
    workspace.write('actors/poll.ts', POLL);

    for (const command of [JSON.parse(entrypoint).join(' ').replace('/app', '.'), 'npx actorum serve']) {
      await workspace.check(`"${command}" runs a module, and stops on SIGTERM`, async () => {
        const { url, program } = await startNode(
          workspace,
          `${command} --actors actors/poll.ts --log-level info`,
        );
        await vote(url);
        program.kill('SIGTERM');
        await eventually(() => assert.match(program.output, /stopped/));
      });
    }
  },
};
