import { searchInThread } from './threads.ts';

await searchInThread();
