"""What all stages share: the ``Stage`` interface, and the code that creates pods and declares measured values."""
