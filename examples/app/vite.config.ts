import react from '@vitejs/plugin-react';
import { defineConfig } from 'vite';

export default defineConfig({
  plugins: [react()],
  clearScreen: false,
  // The script "dev" allows this origin to use the node.
  server: { port: 5173, strictPort: true },
});
