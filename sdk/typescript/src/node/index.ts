// `@bizra/sdk/node`: the parts that need a file system.

export { FileJournal } from './file-journal.js';
export { readKeyFile } from './key-file.js';
