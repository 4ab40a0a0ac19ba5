import { DatabaseProxy } from '../test/server/stores/postgres/proxy.ts';

/** The process behind `PeerLinks`. It starts one proxy for each node id in its arguments, and reports their addresses. */

export type ProxyAddresses = Readonly<Record<string, string>>;

export type ProxyCommand =
  | { readonly type: 'target'; readonly id: string; readonly port: number }
  | { readonly type: 'bandwidth'; readonly bandwidth: DatabaseProxy['bandwidth'] };

const proxies = new Map<string, DatabaseProxy>();
for (const id of process.argv.slice(2)) proxies.set(id, await DatabaseProxy.start(0));

process.on('message', (command: ProxyCommand) => {
  if (command.type === 'target') proxies.get(command.id)!.target = command.port;
  else for (const proxy of proxies.values()) proxy.bandwidth = command.bandwidth;
});
process.on('disconnect', () => process.exit());

const addresses: ProxyAddresses = Object.fromEntries(
  [...proxies].map(([id, { url }]) => [id, new URL(url).host]),
);
process.send!(addresses);
