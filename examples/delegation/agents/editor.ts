/**
 * A scripted agent with four edits. It gets the last one wrong at first, and corrects it on the
 * retry.
 */
import { edit, task } from './edit.ts';

switch (task.id) {
  case 'typo':
    edit('lib/request.js', 'Otheriwse', 'Otherwise');
    break;
  case 'directive':
    edit('lib/request.js', '/* eslint no-prototype-builtins: 0 */\n\n', '');
    break;
  case 'spread':
    edit('lib/parse-url.js', 'Object.assign({}, url.query, query)', '{ ...url.query, ...query }');
    break;
  case 'escape':
    if (task.failures.length === 0) {
      edit(
        'lib/form-data.js',
        String.raw`str.replace(/\n/g, '%0A').replace(/\r/g, '%0D').replace(/"/g, '%22')`,
        String.raw`str.replaceAll(/\n/, '%0A').replaceAll(/\r/, '%0D').replaceAll(/"/, '%22')`,
      );
    } else {
      edit(
        'lib/form-data.js',
        String.raw`str.replaceAll(/\n/, '%0A').replaceAll(/\r/, '%0D').replaceAll(/"/, '%22')`,
        String.raw`str.replaceAll('\n', '%0A').replaceAll('\r', '%0D').replaceAll('"', '%22')`,
      );
    }
    break;
  default:
    throw new Error(`no script for the task ${task.id}`);
}
