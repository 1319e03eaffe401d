/**
 * Lists the Node processes of one check. A process that is killed writes no coverage report, and
 * only this list shows that one is missing.
 */
import { readRegularFile } from '../../checks/io/index.ts';

export class NodeProcesses {
  readonly #log: string;
  readonly #started = new Map<string, { readonly parent: string; readonly testFile: string }>();
  readonly #reported = new Set<string>();

  constructor(log: string) {
    this.#log = log;
  }

  /**
   * A script for `--require`. It also lists child processes, which do not load it if they get an
   * environment of their own.
   */
  get preload(): string {
    return String.raw`
const { appendFileSync } = require('fs');
function log(...fields) {
  try {
    appendFileSync(${JSON.stringify(this.#log)}, fields.join('\t') + '\n');
  } catch {}
}
// The parent process of "node --test" runs no test itself, and may write no report.
const isRunner = (args) => args.includes('--test') && !args.some((arg) => /(^|isolation=)none$/.test(arg));
const writesReport = ({ spawnfile, spawnargs }) =>
  /(^|\/)node$/.test(spawnfile) && !/^(-v|--version)$/.test(spawnargs[1]) && !isRunner(spawnargs);
if (require('worker_threads').isMainThread && !isRunner(process.execArgv))
  log(process.pid, process.ppid, process.env.NODE_TEST_CONTEXT ? process.argv[1] : '');
try {
  require('diagnostics_channel').subscribe('child_process', ({ process: child }) =>
    process.nextTick(() => child.pid && writesReport(child) && log(child.pid, process.pid)),
  );
} catch {}
`;
  }

  markReported(pid: string): void {
    this.#reported.add(pid);
  }

  /** Call this after the check has ended. */
  async read(): Promise<void> {
    for (const line of ((await readRegularFile(this.#log)) ?? '').split('\n')) {
      const [pid = '', parent, testFile = ''] = line.split('\t');
      if (parent !== undefined && (testFile !== '' || !this.#started.has(pid))) {
        this.#started.set(pid, { parent, testFile });
      }
    }
  }

  get haveAllReported(): boolean {
    return [...this.#started.keys()].every((pid) => this.#reported.has(pid));
  }

  /**
   * Returns the absolute path of the file that `node --test` started the process or its ancestor
   * for, or null.
   */
  testFile(pid: string): string | null {
    let found: string | null = null;
    const seen = new Set<string>();
    for (let at = pid; !seen.has(at);) {
      seen.add(at);
      const entry = this.#started.get(at);
      if (entry === undefined) break;
      if (entry.testFile !== '') found = entry.testFile;
      at = entry.parent;
    }
    return found;
  }
}
