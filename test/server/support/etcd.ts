import { freePorts } from '../../support/ports.ts';

/** `http` is the address for clients, and `peer` that for other members. */
export type Member = { readonly name: string; readonly http: string; readonly peer: string };

/** The command line of a real etcd as one of these first members. */
export function etcdOptions(
  { name, http, peer }: Member,
  members: readonly Member[],
  dataDir: string,
): string[] {
  return [
    `--name=${name}`,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=http://${http}`,
    `--advertise-client-urls=http://${http}`,
    `--listen-peer-urls=http://${peer}`,
    `--initial-advertise-peer-urls=http://${peer}`,
    `--initial-cluster=${members.map((one) => `${one.name}=http://${one.peer}`).join()}`,
    '--logger=zap',
    '--log-level=error',
  ];
}

/** Finds addresses for the members n1, n2 and so on. */
export async function planMembers(count: number): Promise<Member[]> {
  const addresses = (await freePorts(2 * count)).map((port) => `127.0.0.1:${port}`);
  return addresses.slice(count).map((peer, i) => ({ name: `n${i + 1}`, http: addresses[i]!, peer }));
}
