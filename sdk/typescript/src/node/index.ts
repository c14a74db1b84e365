// `@bizra/sdk/node`: the parts that need Node.js.

export { FileJournal } from './file-journal.js';
export { readKeyFile } from './key-file.js';
export { openStore } from './sql-store.js';
