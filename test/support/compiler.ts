// A setup file. esbuild always starts its process in the directory in which it was first imported. Files share their
// process, and some work in a directory that they delete afterwards, so the import comes before all of them.
import 'esbuild';
// It keeps the real timers, so it must load before a test file replaces them.
import '../../src/core/platform/real-time.ts';
