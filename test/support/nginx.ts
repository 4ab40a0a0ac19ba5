import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isInstalled } from './programs.ts';

/** The program, which Debian keeps outside the PATH of ordinary users; undefined if it is not installed. */
export const NGINX = ['nginx', '/usr/sbin/nginx'].find(isInstalled);

/** Starts nginx with these directives in its `http` block. It may take a moment to listen. */
export function startNginx(directives: string): AsyncDisposable {
  const folder = mkdtempSync(join(tmpdir(), 'actorum-nginx-'));
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path temp;`);
  const config = `daemon off; master_process off; pid pid; events {} http { access_log off; ${paths.join(' ')} ${directives} }`;
  writeFileSync(join(folder, 'nginx.conf'), config);
  const child = spawn(NGINX!, ['-p', folder, '-e', 'stderr', '-c', 'nginx.conf'], { stdio: 'inherit' });
  const closed = once(child, 'close');
  return {
    async [Symbol.asyncDispose]() {
      child.kill();
      await closed;
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
