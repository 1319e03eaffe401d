/** The part of the preloaded script that listens to each JavaScript runner. It uses the functions that node.ts defines. */
import { INSIDE_RUNNER } from './protocol.ts';

/** Listens to the documented events of a `TestsStream`. `--test-reporter` would replace the default reporter. */
const NODE_TEST = String.raw`
function hookNodeTest() {
  const streams = new Set();
  before(require('stream').Readable.prototype, 'on', (stream) => {
    const isInOtherRunner = streams.size === 0 && env.${INSIDE_RUNNER};
    if (isInOtherRunner || !stream.constructor || stream.constructor.name !== 'TestsStream' || streams.has(stream)) return;
    streams.add(stream);
    start('node');
    listenToNodeTest((type, listener) => stream.on('test:' + type, guarded(listener)));
  });
}

function listenToNodeTest(on) {
  const titles = [], loaded = new Set(), unfinished = new Map();
  const toPath = (file = '') => (file.startsWith('file:') ? require('url').fileURLToPath(file) : file);
  const fileOf = (test) => toPath(test.entryFile || test.file);
  // A file without tests, or one that fails outside them, is reported as a test.
  const isFile = (test) => test.nesting === 0 && path.resolve(test.name) === fileOf(test);
  const count = (test, step) => isFile(test) || unfinished.set(fileOf(test), (unfinished.get(fileOf(test)) || 0) + step);
  const onResult = (state) => (test) => {
    const file = fileOf(test), { type, error = {} } = test.details, isSkipped = 'skip' in test || 'todo' in test;
    emitTest(file, [...titles.slice(0, test.nesting), test.name], isSkipped ? 'skip' : state, type === 'suite');
    count(test, -1);
    if (!isFile(test)) loaded.add(file);
    if (state === 'pass' || isSkipped) return;
    if (!loaded.has(file)) emit('load-error', { file });
    if (type === 'suite' && error.failureType === 'testCodeFailure') emit('gap', { what: 'the rest of the suite ' + test.name });
  };
  on('enqueue', (test) => count(test, 1));
  on('start', (test) => (titles[test.nesting] = test.name));
  on('pass', onResult('pass'));
  on('fail', onResult('fail'));
  // A file of top-level assertions did run.
  on('stderr', ({ file, message }) => message.includes('ERR_ASSERTION') && loaded.add(path.resolve(file)));
  on('diagnostic', (note) => {
    const error = /^\w+: .* activity created the error "([^]*)" (?:and|which) |^Error: (.* not meet threshold.*)/.exec(note.message);
    if (error) emitError(fileOf(note), error[1] || error[2]);
    if (!/^duration_ms /.test(note.message)) return;
    for (const [file, left] of unfinished) if (left > 0) emit('gap', { what: 'the rest of ' + file });
    emit('end');
  });
}
`;

export const RUNNER_HOOKS: string = String.raw`${NODE_TEST}
guarded(() => {
  if (env.${INSIDE_RUNNER} || env.NODE_TEST_CONTEXT || !require('worker_threads').isMainThread) return;
  hookNodeTest();
})();
`;
